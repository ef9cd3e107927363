// Provides the code of one assignment. It installs the release of the order's generation in the
// background, and holds the previous release for as long as a process may use it.

import { join } from "node:path";
import { assert } from "../../../base/assert.ts";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { errorText } from "../../../base/error-text.ts";
import { type Artifact, releaseId } from "../../shared/model/artifact.ts";
import { toMessage } from "../../shared/model/describe.ts";
import { isOneOffName, releaseSlot } from "../../shared/model/names.ts";
import type { OrderRecord, StateRecord } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { Instance } from "../instance/types.ts";
import { assetsOf } from "../releases/carried-assets.ts";
import type { BuildStep, ReleaseHandle, Releases } from "../releases/releases.ts";
import { BuildError } from "./build-release.ts";

export interface ReleaseStatus {
  readonly state: "ready" | "installing" | "building" | "failed";
  /** Explains why the release is not ready. */
  readonly message: string;
  /** The last output of a failed build. */
  readonly lastLines?: string[] | undefined;
}

interface Held {
  readonly generation: number;
  readonly handle: ReleaseHandle;
  status?: ReleaseStatus;
}

const ready: ReleaseStatus = { state: "ready", message: "" };

export class SlotRelease {
  readonly #releases: Pick<Releases, "open"> | undefined;
  readonly #onChange: () => void;
  /** The release of the latest order. */
  #wanted: Held | undefined;
  #refused: { readonly generation: number; readonly status: ReleaseStatus } | undefined;
  /** The release of the process that was started last, or that an earlier agent may have left. */
  #running: ReleaseHandle | undefined;
  #runningArtifact: Artifact | undefined;
  /** Exists while the slot must have no process, because a file that it may use is being moved. */
  #pause: ReturnType<typeof withResolvers<void>> | undefined;

  constructor(
    order: OrderRecord,
    releases: Pick<Releases, "open"> | undefined,
    onChange: () => void,
  ) {
    this.#releases = releases;
    this.#onChange = onChange;
    this.#running = this.#open(order);
  }

  /** Starts the installation if necessary. `onChange` is called whenever its status changes. */
  require(order: OrderRecord, build?: BuildStep): ReleaseStatus {
    const { generation, spec } = order;
    if (this.#refused?.generation === generation) return this.#refused.status;
    if (this.#wanted?.generation !== generation) {
      const handle = this.#open(order);
      this.#wanted?.handle.close();
      this.#wanted = handle && { generation, handle };
    }
    const held = this.#wanted;
    if (!spec.artifact) return ready;
    assert(held !== undefined, "an agent without releases has an order with an artifact");
    if (held.status) return held.status;
    const setStatus = (status: ReleaseStatus) => {
      held.status = status;
      this.#onChange();
    };
    const id = releaseId(spec.artifact);
    held.status = { state: "installing", message: `installing release ${id}` };
    const reportedBuild: BuildStep = async (path, signal) => {
      setStatus({ state: "building", message: `building release ${id}` });
      await build?.(path, signal);
    };
    held.handle.install(build && reportedBuild).then(
      () => setStatus(ready),
      (error) => {
        const lastLines = error.cause instanceof BuildError ? error.cause.lastLines : undefined;
        setStatus({ state: "failed", message: toMessage(errorText(error)), lastLines });
      },
    );
    return held.status;
  }

  /** Fails the order's generation on this agent, as if its code could not be installed. */
  refuse({ generation }: OrderRecord, message: string): void {
    this.#refused = { generation, status: { state: "failed", message: toMessage(message) } };
  }

  /** Returns the fields that the release adds to the instance's state. */
  report(
    order: OrderRecord,
    instance: Instance | undefined,
    isWanted: boolean,
  ): Partial<StateRecord> {
    const artifact = instance ? this.#runningArtifact : order.spec.artifact;
    return {
      ...(artifact && { release: releaseId(artifact) }),
      ...(isWanted && this.#reportInstallation(order, instance)),
      // A release command must not count as a ready instance of its service.
      ...(order.slot === releaseSlot && { ready: false, readySince: undefined }),
    };
  }

  #reportInstallation(
    { generation, spec }: OrderRecord,
    instance: Instance | undefined,
  ): Partial<StateRecord> {
    const status = [this.#refused, this.#wanted].find(
      (it) => it?.generation === generation,
    )?.status;
    if (status === undefined || status.state === "ready") return {};
    const { state, message, lastLines } = status;
    if (state === "building") return { message, isBuilding: true };
    if (state === "installing") {
      // The slot may be waiting for another slot's build of the same release.
      if (spec.buildCommand) return { message, isBuilding: true, isInstalling: true };
      return { message, ...(!spec.artifact?.url && { isInstalling: true }) };
    }
    // The instance's last lines come from the old release, and do not explain this failure.
    if (instance) return { message, refusal: { generation, message }, lastLines };
    return spec.kind === "job" ? { message } : { message, lastLines, phase: "failed" };
  }

  /** Holds the order's release for a new instance, and returns the specification to run it with. */
  use(order: OrderRecord): WorkerSpec {
    const { spec } = order;
    const handle = this.#open(order);
    this.#running?.close();
    this.#running = handle;
    this.#runningArtifact = spec.artifact;
    return handle ? { ...spec, directory: join(handle.path, spec.directory ?? "") } : spec;
  }

  get isPaused(): boolean {
    return this.#pause !== undefined;
  }

  /** Checks the kept data for the release of the last call to `use`. See `ReleaseHandle`. */
  prepareStart(): Promise<void> | undefined {
    return this.#running?.prepareStart();
  }

  /** Reports that the slot has stopped its processes, and that no other is to follow for now. */
  async noteIdle(): Promise<void> {
    this.noteStopped();
    await this.#running?.noteStopped();
  }

  /** Reports that the slot has a process in the release of the last call to `use`. */
  noteStarted(): void {
    this.#running?.noteStarted();
  }

  /** Reports that the slot has no process, and will start none while it is paused. */
  noteStopped(): void {
    this.#pause?.resolve();
  }

  close(): void {
    this.noteStopped();
    this.#wanted?.handle.close();
    this.#running?.close();
  }

  #pauseUntil(resumed: Promise<void>): Promise<void> {
    this.#pause ??= withResolvers();
    void resumed.then(() => {
      this.#pause = undefined;
      this.#onChange();
    });
    this.#onChange();
    return this.#pause.promise;
  }

  #open(order: OrderRecord): ReleaseHandle | undefined {
    const { worker: name, spec } = order;
    const { artifact, user, keep, keepTypes, dataOf, buildCommand, directory = "" } = spec;
    const build = buildCommand && JSON.stringify([directory, buildCommand]);
    // `worker exec` uses its worker's release, so that it does not have to build another one.
    // The processes of an app use that of their main worker for the same reason.
    const worker = spec.partOf ?? (build && dataOf && isOneOffName(name) ? dataOf : name);
    const assets = assetsOf(spec);
    if (!artifact) return undefined;
    const request = { worker, artifact, user, keep, keepTypes, assets, dataOf, build };
    return this.#releases?.open(request, { order, pause: (until) => this.#pauseUntil(until) });
  }
}
