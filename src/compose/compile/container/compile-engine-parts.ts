// Compiles the engine options that need their own parsing, such as `extra_hosts`, `ulimits`,
// `devices` and `blkio_config`.

import { parseBytes } from "../../../lib/units.ts";
import { readInteger } from "../../../model/spec/scalars.ts";
import type { EngineOptions } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import { readCdiName } from "../deploy/compile-device-requests.ts";

/** `HOST:ADDRESS` or `HOST=ADDRESS`; a host may have several addresses. */
export function compileExtraHosts(
  service: Section,
  diagnostics: Diagnostics,
): EngineOptions["extraHosts"] {
  const hosts = service.hosts("extra_hosts").flatMap(({ text, position }) => {
    const [, host = "", written = ""] = /^([^\s:=][^\n:=]*)[:=] *(.+)$/.exec(text) ?? [];
    const address = written.replace(/^\[(.*)\]$/, "$1");
    if (/^(?:host-gateway|\d{1,3}(?:\.\d{1,3}){3}|[0-9a-f:.]*:[0-9a-f:.]*)$/i.test(address)) {
      return host
        .trim()
        .split(/\s+/)
        .map((name) => ({ host: name, address }));
    }
    const message = `\`${excerpt(text)}\` is not a valid \`extra_hosts\` entry`;
    diagnostics.problem(position, message, "write for example `db.example.com=10.0.0.5`");
    return [];
  });
  return distinct(hosts);
}

/** `nofile: 1024`, or `nofile: {soft: 1024, hard: 2048}`. */
export function compileUlimits(
  service: Section,
  diagnostics: Diagnostics,
): EngineOptions["ulimits"] {
  const limits: Record<string, { soft: number; hard: number }> = {};
  for (const { name, value } of service.namedOrShort("ulimits")) {
    if (!/^[a-z]{2,20}$/.test(name)) {
      const message = `\`${excerpt(name)}\` is not a valid ulimit name`;
      diagnostics.problem(value.position, message, "write a name such as `nofile`");
    }
    if (value instanceof Section) {
      const soft = value.integer("soft");
      const hard = value.integer("hard");
      for (const key of ["soft", "hard"]) {
        if (!value.has(key))
          diagnostics.problem(
            value.position,
            `the limit has no \`${key}\``,
            "set both `soft` and `hard`, or write one number",
          );
      }
      if (soft === undefined || hard === undefined) continue;
      if (hard !== -1 && (soft > hard || soft === -1)) {
        const message = `the soft limit ${soft} is above the hard limit ${hard}`;
        diagnostics.problem(value.position, message, "lower `soft`, or raise `hard`");
      }
      limits[name] = { soft, hard };
      continue;
    }
    const both = readInteger(value.text, { minimum: -1, maximum: Number.MAX_SAFE_INTEGER });
    if (both === undefined) {
      const message = `\`ulimits.${name}\` must be a whole number, not \`${excerpt(value.text)}\``;
      diagnostics.problem(value.position, message, "write a number, or -1 for no limit");
    } else limits[name] = { soft: both, hard: both };
  }
  return Object.keys(limits).length === 0 ? undefined : limits;
}

/** `SOURCE[:TARGET[:PERMISSIONS]]`, or a map. */
export function compileDevices(
  service: Section,
  diagnostics: Diagnostics,
): EngineOptions["devices"] {
  const devices = service.items("devices").flatMap((item) => {
    if (readCdiName(item) !== undefined) return [];
    const [source, second, third] =
      item instanceof Section
        ? [item.text("source"), item.text("target"), item.text("permissions")]
        : item.text.split(":");
    const isOnlyPermissions = third === undefined && /^[rwm]{1,3}$/.test(second ?? "");
    const target = (isOnlyPermissions ? undefined : second) ?? source ?? "";
    const permissions = (isOnlyPermissions ? second : third) ?? "rwm";
    if (source?.startsWith("/") && target.startsWith("/") && /^[rwm]{1,3}$/.test(permissions)) {
      return [{ source, target, permissions }];
    }
    const message =
      item instanceof Section
        ? "the device needs a `source` that is an absolute path"
        : `\`${excerpt(item.text)}\` is not a device`;
    diagnostics.problem(item.position, message, "write `/dev/SOURCE:/dev/TARGET:rwm`");
    return [];
  });
  return distinct(devices);
}

/** Removes duplicates, as the Compose schema requires. Undefined if the list is empty. */
function distinct<Value>(values: readonly Value[]): Value[] | undefined {
  const byText = new Map(values.map((value) => [JSON.stringify(value), value]));
  return byText.size === 0 ? undefined : [...byText.values()];
}

/** Compiles `memswap_limit`, where `-1` means unlimited. */
export function compileSwap(service: Section): number | undefined {
  const text = service.text("memswap_limit");
  if (text === undefined) return undefined;
  const bytes = text === "-1" ? -1 : parseBytes(text);
  if (bytes === undefined || bytes === 0) {
    service.reject("memswap_limit", "an amount of memory such as `512M`, or -1");
    return undefined;
  }
  const memory = service.bytes("mem_limit");
  if (bytes > 0 && memory !== undefined && memory > bytes) {
    service.reject("memswap_limit", "at least `mem_limit`, because it includes memory");
  }
  return bytes;
}

/** `pids_limit`, or `deploy.resources.limits.pids`. */
export function compilePidsLimit(
  service: Section,
  context: { readonly deploy: Section | undefined; readonly diagnostics: Diagnostics },
): number | undefined {
  const short = service.integer("pids_limit");
  const long = context.deploy?.child("resources")?.child("limits")?.integer("pids");
  if (short !== undefined && long !== undefined && short !== long) {
    const message = "`pids_limit` conflicts with `deploy.resources`";
    context.diagnostics.problem(service.positionOf("pids_limit"), message, "keep one of them");
  }
  return long ?? short;
}

export function compileBlockWeights(
  blkio: Section | undefined,
  diagnostics: Diagnostics,
): EngineOptions["blockWeights"] {
  const weights = readMapItems(blkio, "weight_device", diagnostics).flatMap((item) => {
    const path = readDevicePath(item, "weight", diagnostics);
    const weight = item.integer("weight");
    return path === undefined || weight === undefined ? [] : [{ path, weight }];
  });
  return weights.length === 0 ? undefined : weights;
}

export function compileBlockRates(
  blkio: Section | undefined,
  key: string,
  diagnostics: Diagnostics,
): EngineOptions["blockReads"] {
  const rates = readMapItems(blkio, key, diagnostics).flatMap((item) => {
    const path = readDevicePath(item, "rate", diagnostics);
    const rate = item.bytes("rate");
    return path === undefined || rate === undefined ? [] : [{ path, rate }];
  });
  return rates.length === 0 ? undefined : rates;
}

function readMapItems(
  blkio: Section | undefined,
  key: string,
  diagnostics: Diagnostics,
): readonly Section[] {
  return (blkio?.items(key) ?? []).flatMap((item) => {
    if (item instanceof Section) return [item];
    const message = `the entries of \`blkio_config.${key}\` must be maps`;
    diagnostics.problem(item.position, message, "write `{path: /dev/sda, …}`");
    return [];
  });
}

function readDevicePath(
  item: Section,
  other: string,
  diagnostics: Diagnostics,
): string | undefined {
  for (const key of ["path", other]) {
    if (!item.has(key))
      diagnostics.problem(
        item.position,
        `the entry has no \`${key}\``,
        `set both \`path\` and \`${other}\``,
      );
  }
  const path = item.text("path");
  if (path !== undefined && !path.startsWith("/")) item.reject("path", "an absolute path");
  return path;
}

export function compileLogging(service: Section): EngineOptions["logging"] {
  const logging = service.child("logging");
  if (logging === undefined) return undefined;
  const driver = logging.text("driver");
  const options: Record<string, string> = {};
  for (const [name, { text }] of logging.pairs("options")) options[name] = text ?? "";
  return { ...(driver !== undefined && { driver }), options };
}
