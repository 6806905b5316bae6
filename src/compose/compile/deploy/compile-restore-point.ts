// Compiles `x-restore-point`, with which a service declines the copy of its data before an update.

import { containersOf, type ServiceSpec } from "../../../model/spec/index.ts";
import type { ProjectSections } from "./compile-behavior.ts";

export function withRestorePoint(spec: ServiceSpec, { sections }: ProjectSections): ServiceSpec {
  const declines = containersOf(spec.template).some(
    ({ name }) => sections.get(name || spec.name)?.boolean("x-restore-point") === false,
  );
  return declines ? { ...spec, skipsRestorePoint: true } : spec;
}
