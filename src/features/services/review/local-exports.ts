// Warns when a deploy schedules exports to the node that holds the volume.

import { serviceKeyOf } from "../../../model/state/index.ts";
import { listClientSpecs, type ProposedChange } from "./proposed-change.ts";

/** Warns only once, since a local export is a valid way to undo a mistake. */
export function describeLocalExports(change: ProposedChange): readonly string[] {
  const warnings: string[] = [];
  for (const spec of listClientSpecs(change)) {
    const deployed = change.before.services.get(serviceKeyOf(spec))?.spec;
    for (const [name, settings] of Object.entries(spec.volumes ?? {})) {
      const wasLocal = isLocalExport(deployed?.volumes?.[name]?.export);
      if (wasLocal || !isLocalExport(settings.export)) continue;
      warnings.push(
        `The exports of ${name} stay on the volume's own node, and are lost with it. Set x-export.directory to a mounted file server, or back the volume up with x-backup.`,
      );
    }
  }
  return warnings;
}

function isLocalExport(settings: { readonly directory?: string | undefined } | undefined): boolean {
  return settings !== undefined && settings.directory === undefined;
}
