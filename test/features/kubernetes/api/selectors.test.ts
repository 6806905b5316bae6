import t from "tap";
import { parseSelectors } from "../../../../src/features/kubernetes/api/parse-selectors.ts";
import { namespaceResource } from "../../../../src/features/kubernetes/cluster/namespace.ts";
import { StatusError } from "../../../../src/features/kubernetes/status.ts";
import { randomBelow, seededRandom } from "../../../../src/lib/index.ts";

const object = {
  apiVersion: "v1",
  kind: "Namespace",
  metadata: { name: "a,b", labels: { app: "web", "x.io/n": "3", empty: "" } },
};
const selects = (name: string, text: string) =>
  parseSelectors(namespaceResource, new URLSearchParams({ [name]: text }))(object);

t.test("selectors support every operator", async (t) => {
  for (const text of [
    "",
    "app",
    "!db",
    "app==web",
    "app = web, x.io/n>2",
    "app in (db, web),db notin (a)",
    "empty=",
    "db!=a",
    "!constructor",
  ])
    t.ok(selects("labelSelector", text), text);
  for (const text of ["db", "!app", "app!=web", "app notin (web)", "x.io/n<3", "db="])
    t.notOk(selects("labelSelector", text), text);
  t.ok(selects("fieldSelector", "metadata.name=a\\,b,status.phase!=Active"));
  t.notOk(selects("fieldSelector", "metadata.name==a"));
});

t.test("random text is a selector or a bad request", async (t) => {
  const random = seededRandom(1);
  const parts = ["app", "metadata.name", " in ", "notin", ..."()=!<>,\\ /1\n\0é"];
  const outcomes = new Set();
  for (let i = 0; i < 10_000; i += 1) {
    const text = Array.from(
      { length: 1 + (i % 7) },
      () => parts[randomBelow(random, parts.length)],
    ).join("");
    try {
      outcomes.add(selects(i % 2 ? "labelSelector" : "fieldSelector", text));
    } catch (error) {
      outcomes.add(error instanceof StatusError ? error.reason : error);
    }
  }
  t.strictSame([...outcomes].sort(), ["BadRequest", false, true]);
});
