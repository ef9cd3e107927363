// Reads a chosen file, and compares it with the store again whenever the options change.

import { useEffect, useMemo, useState } from "preact/hooks";
import { type ByteString, byteStringOf } from "../../../operations/key-files/byte-string.ts";
import { secretKeysInFile } from "../../../operations/key-files/file-secrets.ts";
import {
  checkFileSize,
  ImportError,
  type KeyFile,
  parseKeyFile,
} from "../../../operations/key-files/key-file.ts";
import {
  type ImportPlan,
  type PlannedWrite,
  planImport,
} from "../../../operations/key-files/key-import.ts";
import { keyBytes } from "../../../operations/key-files/key-text.ts";
import type { SecretsReply } from "../../admin-api.ts";
import { RequestFailure, request } from "../lib/request.ts";
import { httpTarget } from "./http-target.ts";

/** The options as the user typed them. An empty prefix is not used. */
export interface ImportChoices {
  readonly prefix: string;
  readonly destinationPrefix: string;
  readonly includesLeased: boolean;
  readonly keepsExisting: boolean;
  readonly showsSecrets: boolean;
}

export interface PreviewRow extends PlannedWrite {
  readonly isHidden: boolean;
}

export interface Preview {
  readonly plan: ImportPlan;
  /** The first changes, followed by the first new keys. */
  readonly rows: readonly PreviewRow[];
}

export interface PlanState {
  readonly file?: KeyFile;
  /** The fraction of the keys that has been compared. */
  readonly progress?: number;
  readonly preview?: Preview;
  readonly failure?: RequestFailure;
}

const maxRowsPerAction = 100;
const debounceMs = 250;

/** The returned preview always belongs to these arguments, never to earlier ones. */
export function useImportPlan(source: File | undefined, choices: ImportChoices): PlanState {
  const parsing = useMemo(() => source && readFile(source), [source]);
  const [state, setState] = useState<PlanState & { source?: File; choices?: ImportChoices }>({});
  useEffect(() => {
    if (!source || !parsing) return;
    const controller = new AbortController();
    const { signal } = controller;
    const plan = async () => {
      const { file, failure } = await parsing;
      const show = (update: PlanState) => {
        if (!signal.aborted) setState({ source, choices, ...(file && { file }), ...update });
      };
      if (!file) return show({ failure });
      show({ progress: 0 });
      try {
        const onProgress = (done: number, total: number) => show({ progress: done / total });
        show({ preview: await previewImport(file, choices, { signal, onProgress }) });
      } catch (error) {
        if (!signal.aborted) show({ failure: asFailure(error) });
      }
    };
    const timer = setTimeout(plan, state.source === source ? debounceMs : 0);
    return () => {
      clearTimeout(timer);
      controller.abort();
    };
  }, [source, choices]);
  if (state.source !== source) return {};
  return state.choices === choices || !state.file ? state : { file: state.file, progress: 0 };
}

async function readFile(source: File) {
  try {
    checkFileSize(source.size, source.name);
    const bytes = await source.arrayBuffer().catch((error: Error) => {
      throw new ImportError(`Cannot read ${source.name}: ${error.message}`);
    });
    return { file: parseKeyFile(new Uint8Array(bytes), source.name) };
  } catch (error) {
    return { failure: asFailure(error) };
  }
}

async function previewImport(
  file: KeyFile,
  choices: ImportChoices,
  progress: Parameters<typeof planImport>[2],
): Promise<Preview> {
  const plan = await planImport(httpTarget(choices.showsSecrets), file, {
    ...choices,
    ...progress,
    prefix: prefixOf(choices.prefix),
    destinationPrefix: prefixOf(choices.destinationPrefix),
  });
  const listed = [
    ...plan.writes.filter(({ expected }) => expected > 0).slice(0, maxRowsPerAction),
    ...plan.writes.filter(({ expected }) => expected === 0).slice(0, maxRowsPerAction),
  ];
  const names = listed.flatMap(({ key, sourceKey }) => [key, sourceKey]);
  const secrets = choices.showsSecrets ? new Set() : await secretsAmong(names, file);
  const rows = listed.map((write) => ({
    ...write,
    isHidden: secrets.has(write.key) || secrets.has(write.sourceKey),
  }));
  return { plan, rows };
}

async function secretsAmong(keys: ByteString[], file: KeyFile): Promise<Set<ByteString>> {
  const body = { keys: keys.map((key) => btoa(key)) };
  const { isSecret } = await request<SecretsReply>("POST", "/api/import/secrets", body);
  return new Set([...secretKeysInFile(file), ...keys.filter((_, index) => isSecret[index])]);
}

function prefixOf(text: string): ByteString | undefined {
  const bytes = keyBytes(text);
  if (bytes) return text === "" ? undefined : byteStringOf(bytes);
  throw new ImportError(
    "Invalid escape in a prefix. Write a backslash as \\\\ and a byte as \\xNN.",
  );
}

function asFailure(error: unknown): RequestFailure {
  if (!(error instanceof RequestFailure || error instanceof ImportError)) throw error;
  const code = error instanceof RequestFailure ? error.code : "invalid";
  return new RequestFailure({ code, message: error.message });
}
