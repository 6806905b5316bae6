// Warns about settings that give a container control of its host.

import type { MountSpec, TaskTemplate } from "../../../model/spec/service-spec.ts";
import { joinPosixPath } from "../../../model/spec/storage/posix-paths.ts";
import { bindSourceOf } from "../../../model/spec/storage/volume-drivers.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { CompiledService } from "../compile-service.ts";

/** Any of these makes root in the container equivalent to root on the host. */
const dangerousCapabilities = ["ALL", "SYS_ADMIN", "SYS_MODULE", "SYS_RAWIO", "DAC_READ_SEARCH"];
const engineSocket = /(?:docker|containerd|podman|crio)\.sock$/;
/** Write access to these directories gives control of the host, its engine or its daemon. */
const criticalDirectories = [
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
const criticalPath =
  /^\/(?:etc\/(?:passwd|shadow|sudoers|ssh|cron|systemd|docker)|proc\/1)|\/\.ssh(?:\/|$)/;
const secretPath = /^\/(?:etc\/(?:shadow|ssh)|proc\/1)|\/\.ssh(?:\/|$)/;
/** The engine's sockets, its container data, and registry credentials. */
const enginePath =
  /^\/(?:(?:var\/)?run|var\/lib)\/(?:docker|containerd|podman)(?:\/|$)|\/\.docker(?:\/config\.json)?$/;
/** Raw disks and physical memory. */
const criticalDevice = /^\/dev\/(?:[shv]d|xvd|nvme|mmcblk|dm-|mapper|loop|md|mem$|kmem$|port$)/;

/** Reports, in one line, the settings that let a service control its host or read its secrets. */
export function reportHostPrivileges(
  { spec, section, position }: CompiledService,
  diagnostics: Diagnostics,
): void {
  const privileges = findPrivileges(spec.template);
  const [first] = privileges;
  if (first === undefined) return;
  const list = new Intl.ListFormat("en").format(privileges.map(({ description }) => description));
  diagnostics.remark(
    section.has(first.key) ? section.positionOf(first.key) : position,
    `the service \`${spec.name}\` has privileged access to its host: ${list}`,
    "grant this only to images that you trust with the whole host",
  );
}

type Privilege = {
  readonly key:
    | "privileged"
    | "cap_add"
    | "pid"
    | "devices"
    | "device_cgroup_rules"
    | "volumes"
    | "post_start"
    | "pre_stop";
  readonly description: string;
};

function findPrivileges({
  engine,
  mounts,
  capAdd,
  postStart,
  preStop,
}: TaskTemplate): readonly Privilege[] {
  const capabilities = capAdd.filter((name) => dangerousCapabilities.includes(name));
  const devices = engine?.devices?.filter(({ source }) => criticalDevice.test(source)) ?? [];
  const rules = engine?.deviceRules?.filter((rule) => /^[ab]\b/.test(rule)) ?? [];
  return [
    ...(engine?.privileged ? [{ key: "privileged", description: "`privileged`" } as const] : []),
    ...hookPrivileges("post_start", postStart),
    ...hookPrivileges("pre_stop", preStop),
    ...capabilities.map(
      (name) => ({ key: "cap_add", description: `\`cap_add: ${name}\`` }) as const,
    ),
    ...(engine?.pid === "host" ? [{ key: "pid", description: "`pid: host`" } as const] : []),
    ...devices.map(
      ({ source }) => ({ key: "devices", description: `the device \`${source}\`` }) as const,
    ),
    ...rules.map(
      (rule) => ({ key: "device_cgroup_rules", description: `the devices \`${rule}\`` }) as const,
    ),
    ...mounts
      .map(asBind)
      .filter(isCriticalMount)
      .map(({ source, readOnly }) => {
        const isRead = readOnly && !engineSocket.test(source ?? "");
        return {
          key: "volumes",
          description: `\`${source}\`${isRead ? " (read-only)" : ""}`,
        } as const;
      }),
  ];
}

/** A volume's driver options can make it a bind mount of a host directory. */
function asBind(mount: MountSpec): MountSpec {
  const source = bindSourceOf(mount);
  return source === undefined ? mount : { ...mount, kind: "bind", source };
}

function hookPrivileges(
  key: Privilege["key"],
  hooks: TaskTemplate["preStop"],
): readonly Privilege[] {
  return hooks?.some(({ privileged }) => privileged)
    ? [{ key, description: `a privileged \`${key}\`` }]
    : [];
}

function isCriticalMount({ kind, source = "", readOnly }: MountSpec): boolean {
  if (kind !== "bind" || !source.startsWith("/")) return false;
  // `/srv/../etc/` is `/etc`, and nothing is above the root.
  const path = joinPosixPath("/", source.replace(/^(?:\/|\.\.(?=\/))+/, ""));
  if (engineSocket.test(path) || path === "/" || isSkeinPath(path) || enginePath.test(path))
    return true;
  return readOnly
    ? secretDirectories.includes(path) || secretPath.test(path)
    : criticalDirectories.includes(path) || criticalPath.test(path);
}

/** The data directory can be anywhere, and access to its socket gives control of the cluster. */
function isSkeinPath(path: string): boolean {
  return /^\/(?:var\/lib|run|var\/run)\/skein\/|\/\.local\/share\/skein(?:\/|$)|\/skein\.sock$/.test(
    path,
  );
}
