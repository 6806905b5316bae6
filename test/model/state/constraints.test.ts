import t from "tap";
import {
  describeUnmetConstraint,
  findUnmetConstraint,
  getNodeAttribute,
} from "../../../src/model/state/index.ts";
import { clusterNode, serviceSpec } from "../../builders.ts";
import { reportEntry } from "./reports.ts";

t.test("constraint values are case-insensitive, as in Swarm", async (t) => {
  const node = clusterNode("N1", { labels: { disk: "SSD" } });
  const isMet = (key: string, operator: "==" | "!=" | "in", value: string) => {
    const spec = serviceSpec({ placement: { constraints: [{ key, operator, value }] } });
    return findUnmetConstraint(spec, { node, report: undefined }) === undefined;
  };
  t.ok(isMet("node.labels.disk", "==", "ssd"));
  t.notOk(isMet("node.labels.disk", "!=", "ssd"), "exclusions are case-insensitive too");
  t.ok(isMet("node.hostname", "in", "n0,n1"));
  t.notOk(isMet("node.labels.disk", "==", "hdd"));
  t.notOk(isMet("node.labels.Disk", "==", "ssd"), "label names are case-sensitive");
  t.notOk(isMet("node.labels.none", "==", "undefined"));
  t.notOk(isMet("node.labels.constructor", "==", "x"), "prototype properties are not labels");
});

const known = {
  node: clusterNode("n1", { name: "alpha", labels: { disk: "hdd" } }),
  report: reportEntry("n1")[1],
};
const unreported = { ...known, report: undefined };

t.test("a node's attributes are its id, name, labels and reported platform", async (t) => {
  const keys = ["id", "hostname", "labels.disk", "platform.os", "platform.arch", "role"];
  t.strictSame(
    keys.map((key) => getNodeAttribute(known, `node.${key}`)),
    ["n1", "alpha", "hdd", "linux", "amd64", undefined],
  );
  t.strictSame(
    keys.map((key) => getNodeAttribute(unreported, `node.${key}`)),
    ["n1", "alpha", "hdd", undefined, undefined, undefined],
  );
});

t.test("the first unmet constraint is returned, and an unreported platform passes", async (t) => {
  const met = { key: "node.labels.zone", operator: "!=", value: "a" } as const;
  const os = { key: "node.platform.os", operator: "==", value: "windows" } as const;
  const zone = { key: "node.labels.zone", operator: "in", value: "a,b" } as const;
  const spec = serviceSpec({ placement: { constraints: [met, os, zone] } });
  t.equal(findUnmetConstraint(spec, known), os);
  t.equal(findUnmetConstraint(spec, unreported), zone);
  t.equal(
    describeUnmetConstraint(os, known),
    "constraint node.platform.os == windows is not met (it is linux)",
  );
  t.equal(
    describeUnmetConstraint(zone, known),
    "constraint node.labels.zone in a,b is not met (it is not set)",
  );
});
