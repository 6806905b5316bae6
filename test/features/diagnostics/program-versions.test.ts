import t from "tap";
import { findUnsupportedPrograms } from "../../../src/features/diagnostics/doctor/program-versions.ts";
import { supportedVersions } from "../../../src/lib/supported-versions.ts";
import { emptyClusterState } from "../../../src/model/state/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { createCluster, setAddress } from "../public-address/cluster.ts";

const withAddress = createCluster(setAddress()).state;
const { oldest, newest } = supportedVersions.keepalived;
const node = (name: string, keepalived: string) => ({ name, programs: { keepalived } });

t.test("every patch release of both ends is supported", async (t) => {
  const nodes = [node("n1", `${oldest}.0`), node("n2", `${newest}.99`)];
  t.strictSame(findUnsupportedPrograms(nodes, withAddress), []);
});

t.test("an old program is a problem only if the cluster uses it", async (t) => {
  const nodes = [node("n1", "2.0.19"), node("n2", newest), node("n3", "2.0.19")];
  t.strictSame(findUnsupportedPrograms(nodes, withAddress), [
    {
      severity: "problem",
      message: "keepalived 2.0.19 on n1, n3 is too old.",
      remedy: `Install keepalived ${oldest} or newer on n1, n3.`,
    },
  ]);
  matchWhole(t, findUnsupportedPrograms(nodes, emptyClusterState), [
    { severity: "warning", remedy: "before you use a feature that needs it" },
  ]);
});

t.test("a newer program is a warning, and only if the cluster uses it", async (t) => {
  const nodes = [node("n1", "2.100.0")];
  matchWhole(t, findUnsupportedPrograms(nodes, withAddress), [
    { severity: "warning", message: `keepalived 2.100.0 on n1 is newer than ${newest}` },
  ]);
  t.strictSame(findUnsupportedPrograms(nodes, emptyClusterState), []);
});

t.test("a program that only a newer release knows is ignored", async (t) => {
  const nodes = [{ name: "n1", programs: { future: "0.1" } }];
  t.strictSame(findUnsupportedPrograms(nodes, withAddress), []);
});
