import { spec, update } from "../automation/cluster-backup/fixtures.ts";
import { waitsOf } from "./operations.ts";
import { testParity } from "./table.ts";
import type { Settings, Workload } from "./workload.ts";

function onFileServer(readOnly: boolean): Settings {
  const options = { type: "nfs", o: "addr=files.test", device: ":/data" };
  return {
    service: { volumes: [`data:/data:${readOnly ? "ro" : "rw"}`] },
    file: { volumes: { data: { driver_opts: options } } },
    container: { volumeMounts: [{ name: "data", mountPath: "/data", readOnly }] },
    pod: { volumes: [{ name: "data", nfs: { server: "files.test", path: "/data" } }] },
  };
}

async function rehearse(web: Workload, settings: Settings) {
  const from = { cluster: "original", id: "1", untilMs: 1 };
  web.cluster.submit(update({ kind: "restore", from, spec }));
  await web.deploy(settings);
  const servesBefore = web.serving().length > 0;
  const waits = [...new Set(waitsOf(web))];
  web.cluster.submit(update({ kind: "resume" }));
  web.run();
  return { servesBefore, waits, servesAfter: web.serving().length > 0 };
}

testParity([
  {
    situation: "a rebuilt cluster starts a writer of shared storage only once it is resumed",
    alsoFor: ["DaemonSet"],
    run: (web) => rehearse(web, onFileServer(false)),
    expected: { servesBefore: false, waits: ["awaiting_resume"], servesAfter: true },
  },
  {
    situation: "a rebuilt cluster starts a reader of shared storage at once",
    run: (web) => rehearse(web, onFileServer(true)),
    expected: { servesBefore: true, waits: [], servesAfter: true },
  },
  {
    situation: "a rebuilt cluster starts a writer of a local volume at once",
    run: (web) => rehearse(web, { volume: "data" }),
    expected: { servesBefore: true, waits: [], servesAfter: true },
  },
]);
