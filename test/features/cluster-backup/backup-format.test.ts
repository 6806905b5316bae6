import t from "tap";
import { serializeBackup } from "../../../src/features/cluster-backup/io/state/backup-format.ts";
import { web } from "../../compose/parse.ts";
import { sourceSpec } from "../gitops/controller/world.ts";
import { contentOf03, contentOf04, storageRecord } from "./newer-content.ts";
import { emptyBackup } from "./scripted-api.ts";

const source = { kind: "source", name: "shop", spec: sourceSpec };
const owner = { kind: "port", name: "80/tcp", namespace: "shop" };
const backup = { repository: "/b", secret: "s", cron: "0 0 * * *", timezone: "UTC", keepMs: 1 };
const offSite = { seed: "", spec: backup, volumes: {} };

function formatOf(content: object): number {
  return JSON.parse(serializeBackup({ ...emptyBackup, ...content })).skeinBackup;
}

const contentByFormat = {
  2: {
    "no content": {},
    "a plain service": { services: [web("")] },
    "records that 0.1 does without": { owners: [owner], storage: [storageRecord] },
    "a field that no version reads": {
      quotas: { shop: { tasks: 1 } },
      owners: [{ ...owner, x: 1 }],
    },
  },
  3: {
    "a hook": { services: [web("post_start: [{command: ready}]")] },
    "a template that 0.1 would not expand": { services: [web("hostname: '{{.Task.Slot}}'")] },
  },
  4: {
    ...contentOf03,
    "a source": { automations: [source] },
    "off-site settings": { offSite },
  },
  5: {
    ...contentOf04,
    "restricted namespaces": { restrictedNamespaces: ["shop"] },
    "an assigned port": { owners: [{ ...owner, isExplicit: true }] },
    "a repository's owner": { owners: [{ ...owner, kind: "repository" }] },
    "recorded protection": { storage: [{ ...storageRecord, protection: { backup } }] },
    "backups of data": { offSite: { ...offSite, data: { isOn: true, rules: [] } } },
    "a source's namespace": {
      automations: [{ ...source, spec: { ...sourceSpec, namespace: "blog" } }],
    },
    "a route class": { automations: [{ kind: "routeClass", name: "office", spec: {} }] },
  },
};

t.test("a backup gets the oldest format whose release restores all of it", async (t) => {
  for (const [format, cases] of Object.entries(contentByFormat))
    for (const [name, content] of Object.entries(cases))
      t.equal(formatOf(content), Number(format), `${name} gives format ${format}`);
});
