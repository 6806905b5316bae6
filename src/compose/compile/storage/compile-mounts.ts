// Compiles a service's `volumes` and `tmpfs` into mounts.

import { isImageName } from "../../../model/spec/images/image-name.ts";
import type { MountSpec, Position } from "../../../model/spec/service-spec.ts";
import { normalizeLocalPath } from "../../../model/spec/storage/posix-paths.ts";
import { storageKind } from "../../../model/spec/storage/volume-drivers.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { type PositionedText, Section } from "../../load/section.ts";
import { mountKinds, propagations, recursions, selinuxRemedy } from "../../schema/service-keys.ts";
import { excerpt } from "../../schema/tree.ts";
import { compileLabels } from "../container/compile-environment.ts";
import { compileTmpfsMode, parseTmpfsMount } from "./compile-tmpfs.ts";
import type { Volumes } from "./compile-volumes.ts";

type Context = {
  readonly volumes: Volumes;
  readonly environment: Readonly<Record<string, string>>;
  /** The file that defines the service, which may inherit mounts from another file. */
  readonly file: string;
  readonly diagnostics: Diagnostics;
};
type PositionedMount = { readonly mount: MountSpec; readonly position: Position };

/** The last three are Docker Desktop hints, which all engines ignore. */
const shortOptionNames = [
  "",
  "ro",
  "rw",
  "z",
  "Z",
  "nocopy",
  ...propagations,
  "cached",
  "delegated",
  "consistent",
];

/** Returns the mounts, sorted by target. */
export function compileMounts(
  { section, position }: { readonly section: Section; readonly position: Position },
  { volumes, diagnostics, environment }: Omit<Context, "file">,
): readonly MountSpec[] {
  const context = { volumes, diagnostics, environment, file: position.file };
  const mounts = new Map<string, PositionedMount>();
  for (const item of section.items("volumes")) {
    const mount =
      item instanceof Section ? parseLongMount(item, context) : parseShortMount(item, context);
    if (mount !== undefined) addMount(mounts, { mount, position: item.position }, diagnostics);
  }
  for (const item of section.items("tmpfs")) {
    if (item instanceof Section) continue;
    addMount(
      mounts,
      { mount: parseTmpfsMount(item, diagnostics), position: item.position },
      diagnostics,
    );
  }
  return [...mounts.values()]
    .map(({ mount }) => mount)
    .sort((left, right) => (left.target < right.target ? -1 : 1));
}

/** The later mount of a target wins, as in Compose. A duplicate within one file gets a notice. */
function addMount(
  mounts: Map<string, PositionedMount>,
  entry: PositionedMount,
  diagnostics: Diagnostics,
): void {
  const { mount, position } = entry;
  if (!mount.target.startsWith("/")) {
    const message = `the mount point \`${excerpt(mount.target)}\` is not an absolute path`;
    diagnostics.problem(position, message, "write a container path that starts with `/`");
    return;
  }
  const target = mount.target.replace(/(?<=.)\/+$/, "");
  const first = mounts.get(target);
  if (first !== undefined && first.position.file === position.file) {
    const line = first.position.line;
    diagnostics.notice(
      position,
      `this replaces the mount at \`${target}\` on line ${line}`,
      "remove one of them, or change its target",
    );
  }
  mounts.set(target, { mount: { ...mount, target }, position });
}

/** `[SOURCE:]TARGET[:OPTIONS]`. */
function parseShortMount(item: PositionedText, context: Context): MountSpec | undefined {
  const { position } = item;
  const parts = item.text.split(":");
  const [source, target, options = "", ...rest] =
    parts.length === 1 ? [undefined, ...parts] : parts;
  if (source === "") {
    const message = `the mount \`${excerpt(item.text)}\` has an empty source`;
    const hint = "add a source, or write only the path for an anonymous volume";
    context.diagnostics.problem(position, message, hint);
    return undefined;
  }
  if (target === undefined || target === "" || rest.length > 0) {
    const message = `\`${excerpt(item.text)}\` is not a valid mount`;
    context.diagnostics.problem(position, message, "write `SOURCE:TARGET` or `SOURCE:TARGET:ro`");
    return undefined;
  }
  const extra = parseShortOptions({ text: options, position }, source, context);
  if (source === undefined) return { kind: "volume", target, ...extra };
  const kind = /^[./~]/.test(source) ? "bind" : "volume";
  return withSource({ kind, target, ...extra }, { text: source, position }, context);
}

function parseShortOptions(
  { text, position }: PositionedText,
  source: string | undefined,
  context: Context,
): Pick<MountSpec, "readOnly" | "propagation" | "noCopy"> {
  const { diagnostics } = context;
  // Users often omit the comma in `ro,z`.
  const options = text.split(/,|(?<=\bro)(?=[zZ]\b)/);
  for (const option of options.filter((each) => !shortOptionNames.includes(each))) {
    const message = `unknown mount option \`${excerpt(option)}\``;
    // Compose ignores unknown options, but a misspelt `ro` would leave the mount writable.
    const severity = /^\W*(?:r[o0]|or\b|r$|read)|\bro\b/i.test(option) ? "problem" : "notice";
    diagnostics[severity](position, message, "write for example `ro`, or remove it");
  }
  if (options.some((option) => /^z$/i.test(option))) {
    reportSelinuxLabel("the mount option `z` or `Z`", { text: source ?? "", position }, context);
  }
  const propagation = options
    .flatMap((option) => propagations.filter((word) => word === option))
    .at(-1);
  return {
    readOnly: options.includes("ro"),
    ...(propagation && { propagation }),
    ...(options.includes("nocopy") && { noCopy: true }),
  };
}

/** Only host paths need the notice: engines label volumes themselves, including synced ones. */
function reportSelinuxLabel(
  option: string,
  source: PositionedText,
  { diagnostics, environment }: Context,
): void {
  const { text, position } = source;
  if (!text.startsWith("/")) return;
  const workingDirectory = environment["PWD"];
  const caveat =
    workingDirectory && `${text}/`.startsWith(`${workingDirectory}/`)
      ? ", unless it is synced"
      : "";
  diagnostics.remark(position, `${option} has no effect`, selinuxRemedy + caveat);
}

function parseLongMount(item: Section, context: Context): MountSpec | undefined {
  const kind = item.choice("type", mountKinds);
  const source = item.text("source");
  const target = item.text("target");
  const readOnly = item.boolean("read_only") === true || kind === "image";
  for (const key of ["type", "target"]) {
    if (!item.has(key))
      context.diagnostics.problem(
        item.position,
        `the mount has no \`${key}\``,
        "set both `type` and `target`",
      );
  }
  if (kind === undefined || target === undefined) return undefined;
  if (source === undefined) {
    if (kind === "volume" || kind === "tmpfs")
      return { kind, target, readOnly, ...mountOptions(item, kind, context) };
    const hint = kind === "bind" ? "name the node's directory" : "name the image";
    context.diagnostics.problem(item.position, `the ${kind} mount has no \`source\``, hint);
    return undefined;
  }
  if (kind === "tmpfs") {
    const message = "a mount of type `tmpfs` has no source";
    context.diagnostics.problem(item.positionOf("source"), message, "remove `source`");
    return undefined;
  }
  const bind = item.tree("bind");
  const label = bind?.kind === "map" ? bind.entries.get("selinux") : undefined;
  if (label)
    reportSelinuxLabel("`bind.selinux`", { text: source, position: label.keyPosition }, context);
  const position = item.positionOf("source");
  const mount = { kind, target, readOnly, ...mountOptions(item, kind, context) };
  return withSource(mount, { text: source, position }, context);
}

/** Compiles a mount's `bind`, `volume`, `image` or `tmpfs` options, which must match its type. */
function mountOptions(
  item: Section,
  kind: MountSpec["kind"],
  { diagnostics }: Context,
): Partial<MountSpec> {
  const noCopy = item.child("volume")?.boolean("nocopy");
  const volumeLabels = compileLabels(item.child("volume"), diagnostics);
  const subpath = compileSubpath(item.child(kind === "image" ? kind : "volume"));
  if (subpath !== undefined && !item.has("source")) {
    diagnostics.problem(
      item.position,
      "a mount with `subpath` needs a `source` that contains the path",
      "add `source`, or remove `subpath`",
    );
  }
  const memory = item.child("tmpfs");
  const sizeBytes = memory?.bytes("size");
  const mode = memory && compileTmpfsMode(memory);
  for (const key of mountKinds) {
    if (key === kind || !item.has(key)) continue;
    const message = `\`${key}\` does not apply to a mount of type \`${kind}\``;
    diagnostics.problem(item.positionOf(key), message, `remove it, or write \`type: ${key}\``);
  }
  return {
    ...bindOptions(item.child("bind")),
    ...compileShared(item, kind),
    ...(Object.keys(volumeLabels).length > 0 && { volumeLabels }),
    ...(subpath !== undefined && { subpath }),
    ...(noCopy === true && { noCopy }),
    ...(sizeBytes !== undefined && { sizeBytes }),
    ...(mode !== undefined && { mode }),
  };
}

function compileShared(item: Section, kind: MountSpec["kind"]): Pick<MountSpec, "isShared"> {
  if (!item.boolean("x-shared")) return {};
  if (kind === "bind") return { isShared: true };
  item.diagnostics.problem(
    item.positionOf("x-shared"),
    `\`x-shared\` does not apply to a mount of type \`${kind}\``,
    kind === "volume" ? "move it to the volume under the top-level `volumes`" : "remove it",
  );
  return {};
}

function bindOptions(bind: Section | undefined): Partial<MountSpec> {
  const propagation = bind?.choice("propagation", propagations);
  const recursive = bind?.choice("recursive", recursions) ?? "enabled";
  return {
    ...(propagation !== undefined && { propagation }),
    ...(recursive !== "enabled" && { recursive }),
    ...(bind?.boolean("create_host_path") && { createsSource: true }),
  };
}

function compileSubpath(options: Section | undefined): string | undefined {
  const path = options?.text("subpath") ?? "";
  const parts = path.split("/").filter((part) => part !== "" && part !== ".");
  if (path.startsWith("/") || parts.includes("..")) {
    options?.reject("subpath", "a relative path without `..`, such as `logs/web`");
  }
  return parts.join("/") || undefined;
}

function withSource(
  mount: MountSpec,
  source: PositionedText,
  context: Context,
): MountSpec | undefined {
  const { text, position } = source;
  const volume = context.volumes.get(text);
  if (mount.kind === "bind") {
    if (text.startsWith("/")) return { ...mount, source: text };
    return compileLocalMount(mount, source, context.diagnostics);
  }
  if (mount.kind === "image") {
    if (isImageName(text)) return { ...mount, source: text };
    context.diagnostics.problem(
      position,
      `\`${excerpt(text)}\` is not a valid image name`,
      "write one such as `example/web:1.2`",
    );
    return undefined;
  }
  if (volume !== undefined) {
    const { driver, volumeLabels } = volume.mount;
    const device = driver?.options["device"] || "/";
    // Compose resolves a relative device against the manifest's directory.
    if (storageKind(driver) === "directory" && !device.startsWith("/")) {
      const { target, readOnly, subpath = "." } = mount;
      const local = { text: `${device}/${subpath}`, position };
      return withSource({ kind: "bind", target, readOnly }, local, context);
    }
    const labels = mount.volumeLabels && {
      volumeLabels: { ...volumeLabels, ...mount.volumeLabels },
    };
    return { ...mount, ...volume.mount, ...labels, source: volume.name };
  }
  const where = position.file === context.file ? "" : ` in ${context.file}`;
  context.diagnostics.problem(
    position,
    `the volume \`${excerpt(text)}\` is not declared${where}`,
    `add \`${excerpt(text)}:\` under the top-level \`volumes:\``,
  );
  return undefined;
}

/** Compiles a bind mount with a relative source. Its files are not read until deployment. */
function compileLocalMount(
  { propagation, ...mount }: MountSpec,
  { text, position }: PositionedText,
  diagnostics: Diagnostics,
): MountSpec | undefined {
  const refuse = (why: string, hint: string) => {
    diagnostics.problem(position, `the source \`${excerpt(text)}\` ${why}`, hint);
    return undefined;
  };
  const hostPathHint = "use the absolute path of a directory on the nodes";
  if (text === "") return refuse("is empty", "write `.` for the directory of the manifest");
  if (/^~[^/]/.test(text))
    return refuse("is in another user's home directory", `write \`~/\`, or ${hostPathHint}`);
  if (text.includes("{{")) return refuse("is read before templates are expanded", hostPathHint);
  if (mount.isShared) return refuse("is relative, so it cannot be `x-shared`", hostPathHint);
  if (propagation?.endsWith("shared")) {
    return refuse("is synced as a copy, so it cannot propagate mounts", hostPathHint);
  }
  return { ...mount, source: normalizeLocalPath("", text) };
}
