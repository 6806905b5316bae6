import { PassThrough } from "node:stream";
import type { ContainerFiles, ContainerSession } from "../../../agent/runtime/index.ts";
import type { ExecSessionRequest } from "../../../api/contract/exec/index.ts";
import { createByteSession } from "./byte-session.ts";

/** Opens a session for `skein cp`: a download or stat is its output, and an upload its input. */
export function openFileSession(
  files: ContainerFiles,
  containerId: string,
  { request, signal }: { readonly request: FileRequest; readonly signal: AbortSignal },
): ContainerSession {
  const { kind, path } = request;
  const closed = new AbortController();
  const options = { signal: AbortSignal.any([signal, closed.signal]) };
  const input = kind === "upload" ? new PassThrough() : undefined;
  async function* output(): AsyncIterable<Uint8Array> {
    if (input !== undefined)
      return await files.write(containerId, path, { ...options, archive: input });
    if (kind === "download") return yield* files.read(containerId, path, options);
    const stat = await files.stat(containerId, path, options);
    yield Buffer.from(JSON.stringify(stat ? { kind: stat.kind, target: stat.target } : null));
  }
  return createByteSession({ input, output: output(), release: () => closed.abort() });
}

type FileRequest = Extract<ExecSessionRequest, { readonly path: string }>;
