// Queries over the settings that protect a volume.

import { mountsOf } from "../pod.ts";
import type { ServiceSpec } from "../service-spec.ts";
import { withoutInheritedCommands } from "./inherited-commands.ts";

/** Whether a service has `x-copies`, `x-snapshots` or `x-backup` on one of its volumes. */
export function hasProtectedVolume({ volumes = {} }: ServiceSpec): boolean {
  return Object.values(volumes).some(
    ({ replication, backup, coverage }) => replication ?? backup ?? coverage,
  );
}

/** Returns `spec` with the protection that `source` gives to the same volumes, in place of its own. */
export function withProtectionOf(source: ServiceSpec | undefined, spec: ServiceSpec): ServiceSpec {
  if (!hasProtectedVolume(spec) && !(source && hasProtectedVolume(source))) return spec;
  const { volumes: own, ...rest } = spec;
  const names = mountsOf(spec.template).flatMap((mount) => mount.source ?? []);
  const volumes = names.sort().flatMap((name) => {
    const {
      replication: _replication,
      backup: _backup,
      coverage: _coverage,
      ...others
    } = own?.[name] ?? {};
    const { replication, backup, coverage } = source?.volumes?.[name] ?? {};
    const settings = {
      ...others,
      ...(replication && { replication }),
      ...(backup && { backup }),
      ...(coverage && { coverage }),
    };
    return Object.keys(settings).length === 0 ? [] : [[name, settings] as const];
  });
  if (volumes.length === 0) return rest;
  return withoutInheritedCommands({ ...rest, volumes: Object.fromEntries(volumes) }, source);
}

/** Whether a path is absolute, and has no empty part, `.` or `..` that would hide where it leads. */
export function isDumpPath(path: string): boolean {
  const [root, ...parts] = path.split("/");
  const isPlain = parts.every((part) => !["", ".", ".."].includes(part));
  return root === "" && parts.length > 0 && isPlain && !/\p{Cc}/u.test(path);
}

const host = String.raw`(?:\w[\w.-]*|\[[\da-fA-F:.]+\])`;
const user = String.raw`(?:\w[\w.@-]*@)?`;
const repositoryForms = [
  String.raw`s3:(?:https?://)?${host}(?::\d+)?/[^\s/?#][^\s?#]*`,
  String.raw`sftp:${user}\w[\w.-]*:.+`,
  String.raw`sftp://${user}${host}(?::\d+)?/.+`,
  "/+[^/].*",
];

/**
 * Says what is wrong with the address of a backup repository, as the predicate of a sentence. It
 * never quotes the address, which may contain a password.
 */
export function findRepositoryProblem(
  address: string,
): { readonly problem: string; readonly remedy: string } | undefined {
  if (/^s3:.*[@?]|^sftp:(?:\/\/)?[^/:@]*:(?!\d*\/).*@/.test(address))
    return {
      problem: "contains credentials, which every reader of the service would see",
      remedy: "move them into the backup's secret",
    };
  const isKnown = repositoryForms.some((form) => new RegExp(`^${form}$`).test(address));
  if (isKnown && !/\p{Cc}/u.test(address)) return undefined;
  return {
    problem: "is not the address of a backup repository",
    remedy: "write `s3:https://HOST/BUCKET`, `sftp:USER@HOST:/PATH` or an absolute path",
  };
}
