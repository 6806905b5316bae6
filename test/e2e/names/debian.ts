import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, globSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { librariesOf } from "../../../scripts/demo/image.ts";
import type { Cluster } from "./cluster.ts";
import { type Probe, probing } from "./probe.ts";

const image = "skein-test/debian:1";

const binaries = [
  "/usr/bin/{php,redis-server,redis-cli}",
  "/usr/sbin/{dnsmasq,pgbouncer}",
  "/usr/lib/php/*/{igbinary,pgsql,redis}.so",
  "/usr/lib/postgresql/*/bin/{initdb,pg_basebackup,postgres,psql}",
  "/usr/lib/postgresql/*/lib/{dict_snowball,libpqwalreceiver,plpgsql}.so",
];
const data = ["/usr/share/postgresql", "/usr/share/zoneinfo/UTC"];

/** Gives the machines an image of programs as Debian has installed them here, with programs/. */
export async function importDebian(cluster: Cluster): Promise<void> {
  const folder = join(cluster.directory, "debian");
  cpSync(cluster.probes, folder, { recursive: true });
  cpSync(join(import.meta.dirname, "programs"), folder, { recursive: true });
  const files = globSync(binaries);
  const all = new Set([...files, ...files.flatMap(librariesOf), ...data, "/bin/busybox"]);
  execFileSync("cp", ["--recursive", "--dereference", "--parents", ...all, folder]);
  for (const tool of ["sh", "cat", "sleep"]) symlinkSync("busybox", join(folder, "bin", tool));
  for (const name of ["etc", "tmp"]) mkdirSync(join(folder, name));
  chmodSync(join(folder, "tmp"), 0o1777);
  writeFileSync(join(folder, "etc/passwd"), "nobody:x:1000:1000::/tmp:/bin/sh\n");
  execFileSync("go", ["build", "-o", join(folder, "go"), join(import.meta.dirname, "resolve.go")], {
    env: { ...process.env, CGO_ENABLED: "0" },
  });
  const path = [...new Set(files.map(dirname)), "/bin"].join(":");
  const environment = `ENV PATH=${path} PGDATA=/tmp/data PGUSER=postgres`;
  await cluster.importImage(image, folder, ["USER nobody", "WORKDIR /tmp", environment]);
}

/** A service of that image, with one replica on each of these machines. */
export function running(command: string, on: readonly number[], more: object = {}): object {
  return probing("", on, { image, command, ...more });
}

/** The rows, or what went wrong. */
export async function query(from: Probe, host: string, sql: string): Promise<string> {
  return await from.run("psql", `postgres://${host}/postgres`, "-qAtc", sql);
}
