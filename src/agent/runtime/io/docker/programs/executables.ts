// The programs that Skein runs inside containers, compiled from the C files beside this one.
// Each function returns undefined for an architecture other than amd64 and arm64.

import compiled from "./compiled.json" with { type: "json" };

/** The wait program's exit status if only a copy with file capabilities can run the command. */
export const needsCapabilitiesStatus = 125;

/** A file that shows that the wait is over, by starting with `value`, which has four characters. */
export type ReadyFlag = { readonly path: string; readonly value: string };

export function buildWaitExecutable(
  architecture: string,
  flag: ReadyFlag,
  timeoutMs: number,
): Buffer | undefined {
  const timeout = Buffer.alloc(4);
  timeout.writeUInt32LE(timeoutMs);
  const settings = Buffer.concat([timeout, Buffer.from(`${flag.value}${flag.path}\0`)]);
  return buildExecutable("wait", architecture, settings);
}

/** The architecture of the programs that run on this host. */
export const hostArchitecture: string = process.arch === "x64" ? "amd64" : process.arch;

/** No text may contain NUL, and none of the keys may be empty. */
export function buildLauncher(
  architecture: string,
  replacements: ReadonlyMap<string, string>,
  umask?: number,
): Buffer | undefined {
  const mask = Buffer.alloc(4);
  mask.writeInt32LE(umask ?? -1);
  const strings = [...[...replacements].flat(), ""];
  const table = Buffer.from(strings.map((each) => `${each}\0`).join(""));
  return buildExecutable("launcher", architecture, Buffer.concat([mask, table]));
}

export function buildPauseExecutable(architecture: string): Buffer | undefined {
  return buildExecutable("pause", architecture, Buffer.alloc(0));
}

/** The offsets of `p_filesz` and `p_memsz` of the file's only loaded segment. */
const segmentSizeOffsets = [96, 104];

/** Appends `data`, and has the kernel map it, because a launcher may not read its own file. */
function buildExecutable(
  program: keyof typeof compiled.programs,
  architecture: string,
  data: Buffer,
): Buffer | undefined {
  if (architecture !== "amd64" && architecture !== "arm64") return undefined;
  const file = Buffer.concat([
    Buffer.from(compiled.programs[program][architecture], "base64"),
    data,
  ]);
  for (const offset of segmentSizeOffsets) file.writeUInt32LE(file.length, offset);
  return file;
}
