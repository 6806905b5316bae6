import { createReadStream } from "node:fs";
import { resolve } from "node:path";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { openPipe, readPipe } from "../../../lib/io/pipe.ts";
import { decodeText } from "../../../lib/text.ts";
import { formatBytes } from "../../../lib/units.ts";

type ReadOptions = { readonly what: string; readonly maxBytes: number };

/**
 * Reads a secret or config from a file or pipe, unmodified. `what` names it in errors: `the secret
 * db`.
 */
export async function readSecretFile(
  { workingDirectory, signal }: DeployContext,
  file: string,
  { what, maxBytes }: ReadOptions,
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
  throw new DeployError("usage", `Cannot read ${what} from ${describeFile(file)}: ${reason}.`);
}

/** Like {@link readSecretFile}, for a credential that is used as text. */
export async function readSecretText(
  context: DeployContext,
  file: string,
  options: ReadOptions & { readonly isVerbatim?: boolean },
): Promise<string> {
  const bytes = await readSecretFile(context, file, options);
  return decodeText(bytes, `Cannot read ${options.what}: ${describeFile(file)}`, options);
}

function describeFile(file: string): string {
  return file === "-" ? "standard input" : file;
}

const reasons: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file. Create it, or correct the path",
  EISDIR: "it is a directory. Declare each file in it, or mount it under `volumes`",
};
