// Which services `skein doctor` lists as stopped by the loss of one node.

import { findSinglePointsOfFailure } from "../../src/features/diagnostics/doctor/single-points.ts";
import { testParity } from "./table.ts";
import type { Settings, Workload } from "./workload.ts";

const topics = {
  "one replica": /one replica is down .*: default\/web\. .*skein scale -n default web=2$/,
  "one copy": /web stops if n\d is lost: no other node has the data of volume .*copies[:=] ?2/,
  "one node": /web stops if n1 is lost: no other node may run it\. .*skein why default\/web$/,
};

function adviseOn(settings: Settings) {
  return async (web: Workload) => {
    await web.deploy(settings);
    return findSinglePointsOfFailure(web.api.deps.facts()).map(({ message, remedy }) => {
      const text = `${message} ${remedy}`;
      return Object.entries(topics).find(([, pattern]) => pattern.test(text))?.[0] ?? text;
    });
  };
}

testParity([
  {
    situation: "replicas on two nodes get no advice",
    run: adviseOn({ replicas: 2 }),
    expected: [],
  },
  {
    situation: "nor does a service without replicas",
    run: adviseOn({ replicas: 0 }),
    expected: [],
  },
  { situation: "one replica is to be scaled", run: adviseOn({}), expected: ["one replica"] },
  {
    situation: "a replica with data needs a standby, and is not to be scaled",
    run: adviseOn({ volume: "data" }),
    expected: ["one copy"],
  },
  {
    situation: "replicas that may run on only one node are listed",
    run: adviseOn({
      replicas: 2,
      deploy: { placement: { constraints: ["node.hostname==n1"] } },
      pod: { nodeSelector: { "kubernetes.io/hostname": "n1" } },
    }),
    expected: ["one node"],
  },
]);
