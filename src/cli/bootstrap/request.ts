// Validates the command line of `skein node add`.

import type { Option } from "commander";
import type { SshTarget } from "../../api/client/io/ssh-transport.ts";
import { pluralize } from "../../lib/index.ts";
import { systemDataDirectory } from "../../lib/io/service-unit.ts";
import { configuredAddress } from "../../node/identity/advertise-address.ts";
import { type DaemonFlags, readSettings, type Settings } from "../../node/settings.ts";
import { validateContextName } from "../commands/cluster/context.ts";
import { type DaemonVariables, flagsToVariables } from "../install/variables.ts";
import { CliError } from "../session/cli-error.ts";
import type { YesFlag } from "../session/confirm.ts";
import { parseSshUrl, readCredentialFile } from "../session/connection.ts";

export type AddFlags = DaemonFlags &
  YesFlag & {
    readonly host?: string;
    readonly context?: string;
    readonly new?: string;
    readonly installMissing?: boolean;
    readonly sudoPasswordFile?: string;
    readonly nodePackage?: readonly string[];
    readonly dryRun?: boolean;
  };

type RequestedHost = {
  readonly target: SshTarget;
  readonly name: string | undefined;
  readonly advertise: string | undefined;
};

export type AddRequest = {
  readonly flags: AddFlags;
  readonly hosts: readonly RequestedHost[];
  /** The daemon flags that all hosts share, and the settings that result from them. */
  readonly variables: DaemonVariables;
  readonly settings: Settings;
  readonly sudoPassword: string | undefined;
};

/** Every host holds a connection, and probes every other. */
export const maxHosts = 32;

export function parseRequest(
  urls: readonly string[],
  flags: AddFlags,
  options: readonly Option[],
): AddRequest {
  if (urls.length > maxHosts)
    throw new CliError(
      "usage",
      `${urls.length} hosts are too many for one command. Add at most ${maxHosts} at a time.`,
    );
  if (flags.new !== undefined) {
    validateContextName(flags.new);
    if ((flags.context ?? flags.host) !== undefined)
      throw new CliError(
        "usage",
        "--new creates a cluster, but --context or --host names an existing one. Give only one of them.",
      );
  }
  const variables = flagsToVariables(options, flags, {});
  const settingsWith = (own: DaemonFlags) =>
    readSettings(own, { SKEIN_NAME: "node", SKEIN_DATA_DIR: systemDataDirectory, ...variables });
  const settings = settingsWith({});
  const { port } = settings.listen;
  if (urls.length > 1 && configuredAddress(settings) !== undefined)
    throw new CliError(
      "usage",
      `--listen: several hosts cannot share the address ${flags.listen}. Write '*:${port}', or add them one at a time.`,
    );
  const names = splitPerHost("--name", flags.name, urls.length).map(
    (name) => settingsWith({ name }).name,
  );
  const addresses = splitPerHost("--advertise", flags.advertise, urls.length)
    .map((address) => (/:\d+$/.test(address) ? address : `${address}:${port}`))
    .map((advertise) => settingsWith({ advertise }).advertise);
  const hosts = urls.map((url, index) => ({
    target: parseTarget(url),
    name: names[index],
    advertise: addresses[index] ?? configuredAddress(settings),
  }));
  return { flags, hosts, variables, settings, sudoPassword: readPassword(flags.sudoPasswordFile) };
}

function parseTarget(url: string): SshTarget {
  const target = parseSshUrl(url);
  if (target?.socketPath === "") return { ...target, url: url.replace(/\/$/, "") };
  throw new CliError(
    "usage",
    `"${url}" is not the SSH address of a host. Write ssh://[USER@]HOST[:PORT]`,
  );
}

function splitPerHost(
  flag: string,
  list: string | undefined,
  hostCount: number,
): readonly string[] {
  if (list === undefined) return [];
  const values = list.split(",");
  if (values.length === hostCount) return values;
  throw new CliError(
    "usage",
    `${flag}: "${list}" has ${pluralize(values.length, "value")} for ${pluralize(hostCount, "host")}. Give one per host, in their order, separated by commas.`,
  );
}

function readPassword(file: string | undefined): string | undefined {
  if (file === undefined) return undefined;
  return readCredentialFile(file, "password").split(/\r?\n/).at(0);
}
