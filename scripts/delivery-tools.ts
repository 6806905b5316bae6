// The programs beyond Debian's that the tests of GitOps, CI and admission policies use.

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { kubeToolsPrefix } from "./kubernetes/tools.ts";

export const deliveryToolsPrefix = "/var/cache/skein-test/delivery";

/** The conda-forge package of each program. */
const packages = {
  cosign: "cosign=3.0",
  trivy: "trivy=0.70",
  kustomize: "kustomize=5",
  sops: "go-sops=3",
  age: "age=1",
  actionlint: "actionlint=1",
};

/** A PATH that also has what `setup:test` installed, for the daemons of a test. */
export const deliveryToolsPath = `${process.env["PATH"]}:${deliveryToolsPrefix}/bin:${kubeToolsPrefix}/bin`;

export function findDeliveryTool(name: string): string | undefined {
  const paths = deliveryToolsPath.split(":").map((folder) => resolve(folder, name));
  return paths.find((path) => existsSync(path));
}

export function findMissingDeliveryPackages(): string[] {
  return Object.entries(packages).flatMap(([name, spec]) => (findDeliveryTool(name) ? [] : spec));
}
