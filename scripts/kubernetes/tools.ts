// The real Kubernetes clients and servers that tests and benchmarks use.

import { existsSync } from "node:fs";
import { findProgram } from "../../src/lib/io/find-program.ts";
import { run } from "../run.ts";

export const kubeToolsPrefix = "/var/cache/skein-test/kubernetes";

/** The conda-forge packages, and their programs. */
const packages = {
  "kubernetes-client=1.34": ["kubectl"],
  "kubernetes-server=1.34": ["kube-apiserver", "kube-controller-manager", "kube-scheduler"],
  "kubernetes-helm=4": ["helm"],
  "k9s=0.50": ["k9s"],
  etcd: ["etcd"],
};

/** The path of a program that `setup:test` installed, or that is on the PATH. */
export function findKubeTool(name: string): string | undefined {
  return findProgram(name, `${kubeToolsPrefix}/bin:${process.env["PATH"] ?? ""}`);
}

export function requireKubeTool(name: string): string {
  const path = findKubeTool(name);
  if (!path) throw new Error(`${name} was not found. Run \`npm run setup:test\`.`);
  return path;
}

/** All or none, because a stray kubectl may be too old: Debian 12 has 1.20. */
export function findMissingKubePackages(): string[] {
  return Object.values(packages).flat().every(findKubeTool) ? [] : Object.keys(packages);
}

export async function installCondaPackages(
  names: readonly string[],
  target = kubeToolsPrefix,
): Promise<void> {
  if (!findKubeTool("micromamba"))
    throw new Error(
      `micromamba was not found. Install it, or put the programs of ${names.join(", ")} on the PATH.`,
    );
  const verb = existsSync(`${target}/conda-meta`) ? "install" : "create";
  const options = [
    "--yes",
    "--quiet",
    "--prefix",
    target,
    "--override-channels",
    "--channel",
    "conda-forge",
  ];
  const status = await run("micromamba", [verb, ...options, ...names]);
  if (status !== 0) throw new Error(`micromamba ${verb} failed with status ${status}.`);
}
