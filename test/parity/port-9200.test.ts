// Port 9200 is private only for a search server, but an upgrade alone does not open it.

import { listExposures } from "../../src/model/state/network/exposure.ts";
import { manifest } from "../features/kubernetes/routes/fixture.ts";
import { testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

/** A pod publishes it twice: on its host, and through a LoadBalancer. */
async function publish(web: Workload, image: string, build = "1"): Promise<void> {
  const ports = [{ containerPort: 9200, hostPort: 19_200 }];
  await web.deploy({
    image,
    service: { ports: ["19200:9200", "9200:9200"] },
    container: { ports },
  });
  if (web.kind === "Compose") return;
  const spec = { type: "LoadBalancer", selector: { app: "web" }, ports: [{ port: 9200 }] };
  await web.api.apply(manifest("v1", "Service", "lb", spec, { annotations: { build } }));
}

function listPrivate({ cluster: { state } }: Workload): readonly number[] {
  return listExposures(state)
    .flatMap(({ ports }) => ports.filter(({ limit }) => limit))
    .flatMap(({ port: { published = 0 } }) => (published < 30_000 ? published : []))
    .sort((a, b) => a - b);
}

const both = [9200, 19_200];

testParity([
  {
    situation: "port 9200 is private for Elasticsearch, and public for a web application",
    run: async (web) => {
      await publish(web, "opencloudeu/opencloud:3");
      const ofApplication = listPrivate(web);
      await publish(web, "docker.elastic.co/elasticsearch/elasticsearch:9.1.0");
      return [ofApplication, listPrivate(web)];
    },
    expected: [[], both],
  },
  {
    situation: "one that 0.6 has kept private opens with the next deploy, not with the upgrade",
    run: async (web) => {
      const { cluster } = web;
      cluster.state = { ...cluster.state, rules: 10 };
      await publish(web, "cloud:1");
      const duringUpgrade = listPrivate(web);
      const [before] = web.serving();
      cluster.upgrade();
      web.run();
      const afterUpgrade = listPrivate(web);
      const keepsTask = web.serving()[0]?.id === before?.id;
      await publish(web, "cloud:2", "2");
      return [duringUpgrade, afterUpgrade, keepsTask, listPrivate(web)];
    },
    expected: [both, both, true, []],
  },
]);
