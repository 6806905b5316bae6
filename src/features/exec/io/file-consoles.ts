import { PassThrough } from "node:stream";
import type { ContainerFiles, ContainerSession } from "../../../agent/runtime/index.ts";
import type { ExecSessionRequest } from "../../../api/contract/console/index.ts";
import { byteConsole } from "./byte-console.ts";

/** Opens a session for `skein cp`: a download or stat is its output, and an upload its input. */
export function openFileConsole(
  files: ContainerFiles,
  containerId: string,
  { request, signal }: { readonly request: FileRequest; readonly signal: AbortSignal },
): ContainerSession {
  const { kind, path } = request;
  const over = new AbortController();
  const wanted = { signal: AbortSignal.any([signal, over.signal]) };
  const input = kind === "upload" ? new PassThrough() : undefined;
  async function* output(): AsyncIterable<Uint8Array> {
    if (input !== undefined)
      return await files.write(containerId, path, { ...wanted, archive: input });
    if (kind === "download") return yield* files.read(containerId, path, wanted);
    yield Buffer.from(JSON.stringify((await files.stat(containerId, path, wanted)) ?? null));
  }
  return byteConsole({ input, output: output(), release: () => over.abort() });
}

type FileRequest = Extract<ExecSessionRequest, { readonly path: string }>;
