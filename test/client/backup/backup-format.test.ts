import t from "tap";
import {
  newestFormat,
  parseBackup,
  serializeBackup,
} from "../../../src/client/backup/backup-format.ts";
import { parseValid } from "../../compose/parse.ts";
import { emptyBackup } from "./scripted-api.ts";

t.test("even an empty backup is written in the newest format", async (t) => {
  t.equal(JSON.parse(serializeBackup(emptyBackup)).skeinBackup, newestFormat);
});

t.test("port 9200 stays private only in a backup of the state of 0.6", async (t) => {
  const file = 'name: shop\nservices: {web: {image: "web:1", ports: ["9200:9200"]}}';
  const ports = [{ protocol: "tcp", port: 80, target: 9200 } as const];
  const object = {
    kind: "Service",
    namespace: "shop",
    name: "web",
    uid: "u",
    generation: 1,
    owners: [],
    hasFinalizers: false,
    labels: {},
    body: "",
  };
  const record = { type: "frontend", selector: {}, ports } as const;
  const { services: specs } = parseValid(file);
  const saved = {
    services: specs,
    objects: [
      { object, record, createdAtMs: 0 },
      { object: { ...object, kind: "Deployment" }, spec: specs[0], createdAtMs: 0 },
    ],
  };
  for (const clusterVersion of [undefined, 10, 11]) {
    const text = serializeBackup({ ...emptyBackup, ...saved, clusterVersion } as never);
    const { services, objects = [] } = parseBackup(Buffer.from(text), "backup");
    const marks = [services[0], objects[0]?.record, objects[1]?.spec].map(
      (each) => "keeps9200Private" in (each ?? {}),
    );
    t.strictSame(marks, Array(3).fill(clusterVersion !== 11), `${clusterVersion}`);
  }
});
