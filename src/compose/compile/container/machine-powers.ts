// Warns about settings that give a container control of its host.

import type { MountSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { joinPath } from "../../../model/spec/storage/posix-paths.ts";
import { machinePathOf } from "../../../model/spec/storage/volume-drivers.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { CompiledService } from "../compile-service.ts";

/** Any of these makes root in the container equivalent to root on the host. */
const powerfulCapabilities = ["ALL", "SYS_ADMIN", "SYS_MODULE", "SYS_RAWIO", "DAC_READ_SEARCH"];
const engineSocket = /(?:docker|containerd|podman|crio)\.sock$/;
/** Write access to these directories gives control of the host, its engine or its daemon. */
const rulingDirectories = [
  ...["/etc", "/root", "/home", "/boot", "/dev", "/proc", "/sys", "/usr", "/bin", "/sbin", "/lib"],
  ...["/usr/bin", "/usr/sbin", "/usr/local", "/usr/local/bin", "/usr/local/sbin"],
  ...["/run", "/var/run", "/var", "/var/lib"],
  ...["/var/lib/skein", "/run/skein", "/var/run/skein"],
];
/** These directories hold keys and sockets, so read access is enough. */
const secretDirectories = [
  ...["/", "/etc", "/root", "/home", "/run", "/var/run", "/var", "/var/lib"],
  ...["/var/lib/skein", "/run/skein", "/var/run/skein"],
];
/** Paths inside those directories that are just as dangerous. */
const rulingPath =
  /^\/(?:etc\/(?:passwd|shadow|sudoers|ssh|cron|systemd|docker)|proc\/1)|\/\.ssh(?:\/|$)/;
const secretPath = /^\/(?:etc\/(?:shadow|ssh)|proc\/1)|\/\.ssh(?:\/|$)/;
/** The engine's sockets, its container data, and registry credentials. */
const enginePath =
  /^\/(?:(?:var\/)?run|var\/lib)\/(?:docker|containerd|podman)(?:\/|$)|\/\.docker(?:\/config\.json)?$/;
/** Raw disks and physical memory. */
const rulingDevice = /^\/dev\/(?:[shv]d|xvd|nvme|mmcblk|dm-|mapper|loop|md|mem$|kmem$|port$)/;

/** Reports, in one line, the settings that let a service control its host or read its secrets. */
export function noticePowers(
  { spec, section, position }: CompiledService,
  diagnostics: Diagnostics,
): void {
  const powers = powersOf(spec.template);
  const [first] = powers;
  if (first === undefined) return;
  const list = new Intl.ListFormat("en").format(powers.map(({ words }) => words));
  diagnostics.remark(
    section.has(first.key) ? section.positionOf(first.key) : position,
    `the service \`${spec.name}\` has privileged access to its host: ${list}`,
    "grant this only to images that you trust with the whole host",
  );
}

type Power = {
  readonly key:
    | "privileged"
    | "cap_add"
    | "pid"
    | "devices"
    | "device_cgroup_rules"
    | "volumes"
    | "post_start"
    | "pre_stop";
  readonly words: string;
};

function powersOf({ engine, mounts, capAdd, postStart, preStop }: TaskTemplate): readonly Power[] {
  const capabilities = capAdd.filter((name) => powerfulCapabilities.includes(name));
  const devices = engine?.devices?.filter(({ source }) => rulingDevice.test(source)) ?? [];
  const rules = engine?.deviceRules?.filter((rule) => /^[ab]\b/.test(rule)) ?? [];
  return [
    ...(engine?.privileged ? [{ key: "privileged", words: "`privileged`" } as const] : []),
    ...hookPowers("post_start", postStart),
    ...hookPowers("pre_stop", preStop),
    ...capabilities.map((name) => ({ key: "cap_add", words: `\`cap_add: ${name}\`` }) as const),
    ...(engine?.pid === "host" ? [{ key: "pid", words: "`pid: host`" } as const] : []),
    ...devices.map(
      ({ source }) => ({ key: "devices", words: `the device \`${source}\`` }) as const,
    ),
    ...rules.map(
      (rule) => ({ key: "device_cgroup_rules", words: `the devices \`${rule}\`` }) as const,
    ),
    ...mounts
      .map(asBind)
      .filter(isRuling)
      .map(({ source, readOnly }) => {
        const isRead = readOnly && !engineSocket.test(source ?? "");
        return { key: "volumes", words: `\`${source}\`${isRead ? " (read-only)" : ""}` } as const;
      }),
  ];
}

/** A volume's driver options can make it a bind mount of a host directory. */
function asBind(mount: MountSpec): MountSpec {
  const source = machinePathOf(mount);
  return source === undefined ? mount : { ...mount, kind: "bind", source };
}

function hookPowers(key: Power["key"], hooks: TaskTemplate["preStop"]): readonly Power[] {
  return hooks?.some(({ privileged }) => privileged)
    ? [{ key, words: `a privileged \`${key}\`` }]
    : [];
}

function isRuling({ kind, source = "", readOnly }: MountSpec): boolean {
  if (kind !== "bind" || !source.startsWith("/")) return false;
  // `/srv/../etc/` is `/etc`, and nothing is above the root.
  const path = joinPath("/", source.replace(/^(?:\/|\.\.(?=\/))+/, ""));
  if (engineSocket.test(path) || path === "/" || isOfSkein(path) || enginePath.test(path))
    return true;
  return readOnly
    ? secretDirectories.includes(path) || secretPath.test(path)
    : rulingDirectories.includes(path) || rulingPath.test(path);
}

/** The data directory can be anywhere, and access to its socket gives control of the cluster. */
function isOfSkein(path: string): boolean {
  return /^\/(?:var\/lib|run|var\/run)\/skein\/|\/\.local\/share\/skein(?:\/|$)|\/skein\.sock$/.test(
    path,
  );
}
