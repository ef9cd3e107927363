// The model of what the app may expect of its files. It learns only from the app's actions and the
// owner's commands, and knows nothing of how the agent stores the data.
//
// A path is *promised* once the record in the store lists it, or a process has started with it in
// `keep`. Every process must then see each of its files as the app last synced it.
//
// Until then, the path belongs to the one release that writes to it. Its files become promised with
// the path, unless a process has started in another release first. In that case they are merely
// *owed*, like the files that a restore has replaced: they must remain somewhere on the disks.
//
// One case has no single right answer. If a release removes a link for the first time while another
// release is running, the two have different files from then on, and the agent cannot have known. The
// path is then *forked* until a process starts alone. Either side may win, and both sides are owed.

import { allDataPaths, type Contents, type DataPath } from "./app-files.ts";

interface Expected {
  /** The empty text stands for a file that must not exist. */
  readonly synced: string;
  /** This continues `synced`. A power cut may lose any part of the difference. */
  readonly written: string;
}

interface PathState {
  isPromised: boolean;
  isForked?: boolean;
  /** The release that writes to a path which is not promised. */
  writer: string | undefined;
  files: Map<string, Expected>;
}

interface Owed {
  readonly file: string;
  readonly text: string;
  /** False if a restore has replaced the file. */
  readonly isLeftBehind: boolean;
}

export class DataModel {
  readonly #paths = Object.fromEntries(
    allDataPaths.map((path) => [path, { isPromised: false, writer: undefined, files: new Map() }]),
  ) as Record<DataPath, PathState>;
  #owed: Owed[] = [];

  isPromised(path: DataPath): boolean {
    return this.#paths[path].isPromised;
  }

  promise(paths: readonly string[]): void {
    for (const path of allDataPaths) this.#paths[path].isPromised ||= paths.includes(path);
  }

  /** Reports that a process starts in `release`, after `promise` for its `keep`. */
  noteStart(release: string): void {
    for (const state of Object.values(this.#paths)) {
      if (state.isPromised || state.writer === release) continue;
      this.#owe(state, true);
      state.writer = undefined;
    }
  }

  /** Whether the model knows what a process in `release` must see at `path`. */
  covers(release: string, path: DataPath): boolean {
    return this.#paths[path].isPromised || this.#paths[path].writer === release;
  }

  /** Makes `release` the writer of a path that is not promised. */
  claim(release: string, path: DataPath): void {
    this.#paths[path].writer ??= release;
  }

  fork(path: DataPath): void {
    this.#owe(this.#paths[path], true);
    this.#paths[path].isForked = true;
  }

  /** Reports what a process sees that starts while no other is running. */
  endFork(path: DataPath, seen: Contents): void {
    const state = this.#paths[path];
    if (!state.isForked) return;
    state.isForked = false;
    // The winner's latest writes may not have been synced.
    for (const [file, written] of seen) state.files.set(file, { synced: "", written });
  }

  /** Records the difference that one action of the app has made to what that process sees. */
  noteChange(path: DataPath, before: Contents, after: Contents, isSynced: boolean) {
    const { files } = this.#paths[path];
    for (const file of new Set([...before.keys(), ...after.keys()])) {
      const [old = "", written = ""] = [before.get(file), after.get(file)];
      if (old === written) continue;
      // The app itself may change an owed file, in its release or once that is merged into kept data.
      const isChanged = (it: Owed) =>
        it.isLeftBehind && it.file === file && old.startsWith(it.text);
      this.#owed = this.#owed.filter((it) => !isChanged(it));
      // Nothing is lost if a deleted file returns, as it does when the app has only removed a link.
      if (written === "") files.delete(file);
      else if (isSynced) files.set(file, { synced: written, written });
      else if (files.has(file)) files.set(file, { synced: files.get(file)?.synced ?? "", written });
    }
    if (this.#paths[path].isForked) this.fork(path);
  }

  /** Returns the synced files of the promised paths, as a backup would hold them. */
  snapshot(): Map<DataPath, Contents> {
    const contentsOf = ({ files }: PathState) =>
      new Map([...files].flatMap(([file, it]) => (it.synced ? [[file, it.synced] as const] : [])));
    const promised = allDataPaths.filter((path) => this.isPromised(path));
    return new Map(promised.map((path) => [path, contentsOf(this.#paths[path])]));
  }

  /** Reports that a restore has committed. No file of the old data may be among the restored ones. */
  noteRestore(snapshot: ReadonlyMap<DataPath, Contents>): void {
    for (const [path, contents] of snapshot) {
      const state = this.#paths[path];
      const names = [...state.files.keys(), ...contents.keys()];
      this.#owe(state, !state.isPromised);
      state.isPromised = true;
      state.isForked = false;
      for (const file of names) {
        const text = contents.get(file) ?? "";
        state.files.set(file, { synced: text, written: text });
      }
    }
  }

  /** Reports that a restore leaves the machine. A path that the backup lacks then starts anew. */
  noteMove(): void {
    for (const state of Object.values(this.#paths)) {
      this.#owe(state, !state.isPromised);
      Object.assign(state, { isPromised: false, isForked: false, writer: undefined });
    }
  }

  /** Reports that the owner has asked for the deletion of all kept data. */
  noteDeletion(): void {
    for (const state of Object.values(this.#paths)) {
      Object.assign(state, {
        isPromised: false,
        isForked: false,
        writer: undefined,
        files: new Map(),
      });
    }
    // The agent may have merged them into the kept data.
    this.#owed = this.#owed.filter(({ isLeftBehind }) => !isLeftBehind);
  }

  /** Describes the first file of `path` that differs from what the app may expect. */
  findLoss(path: DataPath, seen: Contents): string | undefined {
    for (const [file, { synced, written }] of this.#paths[path].files) {
      const text = seen.get(file) ?? "";
      if (text.startsWith(synced) && written.startsWith(text)) continue;
      return `${file} is ${show(text)} instead of ${show(synced)}`;
    }
    return undefined;
  }

  /** Describes the first owed file that none of `texts` continues. */
  findUnrescued(texts: readonly string[]): string | undefined {
    const lost = this.#owed.find(({ text }) => !texts.some((it) => it.startsWith(text)));
    return (
      lost &&
      `${lost.file} was ${lost.isLeftBehind ? "left in a release" : "replaced by a restore"}, and its text ${show(lost.text)} is nowhere on the disks`
    );
  }

  #owe(state: PathState, isLeftBehind: boolean): void {
    for (const [file, { synced: text }] of state.files) {
      // Only a restore promises to rescue symbolic links.
      if (text !== "" && !(isLeftBehind && text.startsWith("-> ")))
        this.#owed.push({ file, text, isLeftBehind });
    }
    state.files = new Map();
  }
}

function show(text: string): string {
  return text === "" ? "missing" : JSON.stringify(text.replace("SQLite format 3\0", "(database)"));
}
