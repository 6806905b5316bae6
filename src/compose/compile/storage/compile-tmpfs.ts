// Compiles tmpfs mounts and their options.

import { parseBytes } from "../../../lib/units.ts";
import type { MountSpec } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { PositionedText, Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";

/** The options of tmpfs(5) and mount(8) that engines pass on. */
const tmpfsOption =
  /^(?:exec|suid|dev|a?sync|dirsync|(?:no)?(?:mand|(?:dir|rel|strict)?atime)|[ug]id=\d+|nr_(?:inodes|blocks)=\d+[kmg]?|size=(?:0|\d+%)|mpol=[\w=:-]+)$/;

const commonModes = [0o700, 0o750, 0o755, 0o770, 0o775, 0o777, 0o1770, 0o1777];

/** `PATH[:OPTIONS]` of `tmpfs`. */
export function parseTmpfsMount(
  { text, position }: PositionedText,
  diagnostics: Diagnostics,
): MountSpec {
  const [target = "", options = ""] = text.split(/:(.*)/);
  const mount: MountSpec = { kind: "tmpfs", target, readOnly: false };
  for (const option of options.split(",").filter(Boolean)) {
    const [name, value = ""] = option.split("=");
    const sizeBytes = name === "size" ? parseBytes(value) : undefined;
    const mode = name === "mode" ? readMode(value) : undefined;
    if (sizeBytes !== undefined && sizeBytes > 0) mount.sizeBytes = sizeBytes;
    else if (mode !== undefined) mount.mode = mode;
    else if (option === "ro") mount.readOnly = true;
    else if (tmpfsOption.test(option)) mount.tmpfsOptions = [...(mount.tmpfsOptions ?? []), option];
    // These are the defaults of all engines.
    else if (!["defaults", "rw", "noexec", "nosuid", "nodev"].includes(option)) {
      const message = `\`tmpfs\` has no option \`${excerpt(option)}\``;
      diagnostics.problem(position, message, "write for example `size=64m,mode=1777,uid=70,exec`");
    }
  }
  return mount;
}

/** Compiles `tmpfs.mode`. Users write it in octal, but tools that rewrite YAML emit decimal. */
export function compileTmpfsMode(tmpfs: Section): number | undefined {
  const text = tmpfs.text("mode");
  if (text === undefined) return undefined;
  const octal = readMode(text);
  const decimal = commonModes.find((mode) => String(mode) === text);
  if (octal === undefined && decimal === undefined) {
    tmpfs.reject("mode", "an octal number such as `1777`");
  } else if (octal !== undefined && decimal !== undefined) {
    const message = `\`mode: ${text}\` is read as octal, which denies the owner full access to the directory`;
    const hint = `to match Docker's interpretation, write \`0${decimal.toString(8)}\``;
    tmpfs.diagnostics.notice(tmpfs.positionOf("mode"), message, hint);
  }
  return octal ?? decimal;
}

/** Parses an octal mode, as `chmod` does. */
function readMode(text: string): number | undefined {
  const digits = /^(?:0o?)?([0-7]{1,4})$/.exec(text)?.[1];
  return digits === undefined ? undefined : Number.parseInt(digits, 8);
}
