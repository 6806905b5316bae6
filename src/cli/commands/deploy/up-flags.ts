import type { Manifest, ServiceSpec } from "../../../model/spec/index.ts";
import { selectServices } from "../../project/select-services.ts";
import { CliError } from "../../session/cli-error.ts";
import { parseScaleArgument } from "./lifecycle.ts";

/** Overrides the manifest's replica counts with `--scale web=3`. */
export function withScales(manifest: Manifest, pairs: readonly string[]): Manifest {
  const scaled = new Map<ServiceSpec, ServiceSpec>();
  for (const { name, replicas } of pairs.map(parseScaleArgument)) {
    for (const spec of selectServices(manifest, [name])) {
      const isJobOff = spec.mode.kind === "replicated-job" && replicas === 0;
      if ((spec.mode.kind !== "replicated" && !isJobOff) || spec.autoscale !== undefined) {
        throw new CliError(
          "usage",
          `"${name}" has no fixed number of replicas: remove its --scale.`,
        );
      }
      const { schedule: _schedule, ...rest } = spec;
      scaled.set(spec, { ...rest, mode: { kind: "replicated", replicas } });
    }
  }
  return { ...manifest, services: manifest.services.map((spec) => scaled.get(spec) ?? spec) };
}
