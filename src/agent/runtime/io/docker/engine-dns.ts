import { existsSync, realpathSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { z } from "zod";
import { tryReadFile } from "../../../../lib/io/read-file.ts";
import type { EngineDns } from "../../container-runtime.ts";

const list = z.array(z.string()).optional().catch(undefined);
const configSchema = z.object({ dns: list, "dns-search": list, "dns-opts": list });
const repeated = { type: "string", multiple: true } as const;
const flags = {
  dns: repeated,
  "dns-search": repeated,
  "dns-opt": repeated,
  "config-file": repeated,
};

/**
 * Reads dockerd's DNS defaults from its command line and `daemon.json`, because its API does not
 * expose them. The process is found through the pid file next to the socket. Unreadable settings
 * count as unset.
 */
export function readEngineDns(socketPath: string): EngineDns {
  const socket = existsSync(socketPath) ? realpathSync(socketPath) : socketPath;
  if (basename(socket).includes("podman")) return {};
  const pid = Number(tryReadFile(join(dirname(socket), "docker.pid")) ?? "");
  const args = (tryReadFile(`/proc/${pid}/cmdline`) ?? "").split("\0");
  const { values } = parseArgs({ args, options: flags, strict: false });
  const flag = (name: keyof typeof flags) => list.parse(values[name]);
  const config = readConfig(flag("config-file")?.at(-1) ?? defaultConfigFile(socket));
  return {
    dnsServers: flag("dns")?.flatMap((each) => each.split(",")) ?? config.dns,
    dnsSearch: flag("dns-search") ?? config["dns-search"],
    dnsOptions: flag("dns-opt") ?? config["dns-opts"],
  };
}

function defaultConfigFile(socket: string): string {
  const isRootless = socket.startsWith("/run/user/");
  const configDir = isRootless
    ? process.env["XDG_CONFIG_HOME"] || join(homedir(), ".config")
    : "/etc";
  return join(configDir, "docker/daemon.json");
}

function readConfig(file: string): z.infer<typeof configSchema> {
  try {
    return configSchema.parse(JSON.parse((tryReadFile(file) ?? "").trim()));
  } catch {
    return {};
  }
}
