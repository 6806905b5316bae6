import t from "tap";
import { serializeBackup } from "../../../src/features/cluster-backup/io/state/backup-format.ts";
import { sourceSpec } from "../gitops/controller/world.ts";
import { emptyBackup } from "./scripted-api.ts";

const source = { kind: "source", name: "shop", spec: sourceSpec };

/** The content needs only the fields that decide the format. */
function formatOf(content: object): number {
  return JSON.parse(serializeBackup({ ...emptyBackup, ...content })).skeinBackup;
}

t.test("content that an older release would drop gets a format that it refuses", async (t) => {
  t.equal(formatOf({}), 2);
  t.equal(formatOf({ automations: [source] }), 4);
  for (const content of [
    { restrictedNamespaces: ["shop"] },
    { owners: [{ kind: "port", isExplicit: true }] },
    { owners: [{ kind: "repository" }] },
    { storage: [{ protection: {} }] },
    { offSite: { data: { isOn: true } } },
    { objects: [{ record: { type: "pod" } }] },
    { automations: [{ ...source, spec: { ...sourceSpec, namespace: "blog" } }] },
    { automations: [{ kind: "routeClass" }] },
  ])
    t.equal(formatOf(content), 5, JSON.stringify(content));
});
