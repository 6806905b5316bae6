import { execFileSync } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../images/build.ts";
import { numbers, type ProbeCluster } from "./cluster.ts";
import { type Probe, probeService } from "./probe.ts";

const programs = "skein-test/programs:1";
/** Tagged by pid, since parallel test files share this host's engine and each removes its image. */
const image = `skein-test/probed-programs:${process.pid}`;

/** Loads an image with Debian programs and the probes onto all hosts. */
export async function loadPrograms(cluster: ProbeCluster): Promise<void> {
  buildImage(programs, cluster.directory);
  const folder = join(cluster.directory, "programs");
  cpSync(cluster.probes, folder, { recursive: true });
  execFileSync("go", ["build", "-o", join(folder, "go"), join(import.meta.dirname, "resolve.go")], {
    env: { ...process.env, CGO_ENABLED: "0" },
  });
  writeFileSync(join(folder, "Dockerfile"), `FROM ${programs}\nCOPY . /\n`);
  const archive = `${folder}.tar`;
  execFileSync("docker", ["build", "--quiet", `--tag=${image}`, folder], { stdio: "pipe" });
  execFileSync("docker", ["save", "--output", archive, image]);
  execFileSync("docker", ["rmi", image]);
  await Promise.all(numbers.map((number) => cluster.run(number, "docker", "load", "-i", archive)));
}

/** Returns a service with that image, with one replica on each of the given nodes. */
export function programService(command: string, on: readonly number[], more: object = {}): object {
  return probeService("", on, { image, command, ...more });
}

/** Returns the rows or the error text. */
export async function query(from: Probe, host: string, sql: string): Promise<string> {
  return await from.run("psql", `postgres://${host}/postgres`, "-qAtc", sql);
}
