import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import { namesNode, nodesNamed } from "../../src/proxy/node-name.ts";

t.test("which node a certificate names", async (t) => {
  const node = nodeId("12D3KooWabc");
  const uri = "URI:skein://node/12D3KooWabc";
  t.ok(namesNode({ subject: { CN: node } }, node));
  t.ok(namesNode({ subjectaltname: uri }, node));
  t.ok(namesNode({ subjectaltname: `DNS:a, ${uri}` }, node));
  t.notOk(namesNode({ subject: { CN: "other" }, subjectaltname: `${uri}d` }, node));
  t.notOk(namesNode({ subjectaltname: `DNS:"a, ${uri}"` }, node), "hidden in another name");
  t.notOk(namesNode({ subject: { CN: [node, "x"] } }, node));
  t.notOk(namesNode({}, node));
});

t.test("a name in the middle of a quoted one does not count", async (t) => {
  t.equal(namesNode({ subjectaltname: 'DNS:"a, URI:skein://node/n1, b"' }, nodeId("n1")), false);
});

t.test("a certificate could stand for each of its common names and node URIs", async (t) => {
  const subjectaltname = "URI:skein://node/n3, DNS:n9, URI:skein://node/n4";
  t.strictSame(nodesNamed({ subject: { CN: ["n1", "n2"] }, subjectaltname }), [
    "n1",
    "n2",
    "n3",
    "n4",
  ]);
  t.strictSame(nodesNamed({ subject: { CN: "n1" } }), ["n1"]);
  t.strictSame(nodesNamed({}), []);
});
