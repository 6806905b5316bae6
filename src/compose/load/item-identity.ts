import type { ValueType } from "../schema/key-schema.ts";
import type { Tree } from "../schema/tree.ts";

/**
 * Returns the key by which list items are merged across files: a port's numbers and protocol, a
 * mount's or device's target, a host entry's name, a route's host and path, or else the whole text.
 */
export function itemIdentity(item: Tree, type: ValueType): string {
  const identity = type.kind === "items" ? type.identity : undefined;
  if (item.kind === "scalar") {
    if (type.kind === "hosts") return item.text.split(/[:=]/, 1).join();
    if (identity === "port") return portIdentity(item.text);
    if (identity === "file") return fileIdentity(item.text);
    return identity === "target" ? targetIdentity(item.text) : item.text;
  }
  const field = (name: string): string => {
    const value = item.kind === "map" ? item.entries.get(name)?.value : undefined;
    return value?.kind === "scalar" ? value.text : "";
  };
  if (identity === "port") {
    const published = [field("host_ip"), field("published")].filter(Boolean).join(":");
    return `${published}>${field("target")}/${field("protocol") || "tcp"}`;
  }
  if (identity === "target") return trimTrailingSlashes(field("target"));
  if (identity === "file") return fileIdentity(field("target") || field("source"));
  const path = field("path");
  if (field("host") !== "") return field("host") + (path || "/");
  return path === "" ? JSON.stringify(toComparable(item)) : path;
}

/** `[IP:][PUBLISHED:]TARGET[/PROTOCOL]` */
function portIdentity(text: string): string {
  const [addresses = "", protocol = "tcp"] = text.split("/");
  const colon = addresses.lastIndexOf(":");
  return `${addresses.slice(0, Math.max(0, colon))}>${addresses.slice(colon + 1)}/${protocol}`;
}

/** `[SOURCE:]TARGET[:OPTIONS]` */
function targetIdentity(text: string): string {
  const [first = "", second] = text.split(":");
  return trimTrailingSlashes(second?.startsWith("/") ? second : first);
}

/** Returns the target of a config or secret without its default directory. */
function fileIdentity(target: string): string {
  return target.replace(/^\/(?:run\/secrets\/)?/, "");
}

function trimTrailingSlashes(path: string): string {
  return path.replace(/(?<=.)\/+$/, "");
}

/** Strips positions and sorts keys, so that trees can be compared. */
export function toComparable(tree: Tree): unknown {
  switch (tree.kind) {
    case "scalar":
      return tree.type === "null" ? null : tree.text;
    case "list":
      return tree.items.map(toComparable);
    case "map":
      return [...tree.entries]
        .map(([key, { value }]) => [key, toComparable(value)] as const)
        .sort(([left], [right]) => (left < right ? -1 : 1));
  }
}
