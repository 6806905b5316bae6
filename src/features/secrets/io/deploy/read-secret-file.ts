import { createReadStream } from "node:fs";
import { resolve } from "node:path";
import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import { codeOf, messageOf } from "../../../../lib/index.ts";
import { openPipe, readPipe } from "../../../../lib/io/pipe.ts";
import { formatBytes } from "../../../../lib/units.ts";

/**
 * Reads a secret or config from a file or pipe, unmodified. `what` names it in errors: `the secret
 * db`.
 */
export async function readSecretFile(
  { workingDirectory, signal }: DeployContext,
  file: string,
  { what, maxBytes }: { readonly what: string; readonly maxBytes: number },
): Promise<Buffer> {
  const path = resolve(workingDirectory, file);
  let reason = `it is larger than ${formatBytes(maxBytes)}. Split it, or mount it under \`volumes\``;
  try {
    const stream = openPipe(path, file) ?? createReadStream(path);
    const bytes = await readPipe(stream, { signal, maxBytes });
    if (bytes.length <= maxBytes) return bytes;
  } catch (error) {
    signal.throwIfAborted();
    reason = reasons[codeOf(error) ?? ""] ?? messageOf(error);
  }
  const from = file === "-" ? "standard input" : file;
  throw new DeployError("usage", `Cannot read ${what} from ${from}: ${reason}.`);
}

const reasons: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file. Create it, or correct the path",
  EISDIR: "it is a directory. Declare each file in it, or mount it under `volumes`",
};
