import t from "tap";
import { nodeId } from "../../src/lib/index.ts";
import {
  isCertificateForNode,
  listCertificateNodes,
} from "../../src/proxy/certificate-identity.ts";

t.test("isCertificateForNode matches the exact common name or URI SAN", async (t) => {
  const node = nodeId("12D3KooWabc");
  const uri = "URI:skein://node/12D3KooWabc";
  t.ok(isCertificateForNode({ subject: { CN: node } }, node));
  t.ok(isCertificateForNode({ subjectaltname: uri }, node));
  t.ok(isCertificateForNode({ subjectaltname: `DNS:a, ${uri}` }, node));
  t.notOk(isCertificateForNode({ subject: { CN: "other" }, subjectaltname: `${uri}d` }, node));
  t.notOk(
    isCertificateForNode({ subjectaltname: `DNS:"a, ${uri}"` }, node),
    "a URI embedded in another name does not match",
  );
  t.notOk(isCertificateForNode({ subject: { CN: [node, "x"] } }, node));
  t.notOk(isCertificateForNode({}, node));
});

t.test("isCertificateForNode ignores a URI in the middle of a quoted name", async (t) => {
  t.equal(
    isCertificateForNode({ subjectaltname: 'DNS:"a, URI:skein://node/n1, b"' }, nodeId("n1")),
    false,
  );
});

t.test("listCertificateNodes returns every common name and node URI", async (t) => {
  const subjectaltname = "URI:skein://node/n3, DNS:n9, URI:skein://node/n4";
  t.strictSame(listCertificateNodes({ subject: { CN: ["n1", "n2"] }, subjectaltname }), [
    "n1",
    "n2",
    "n3",
    "n4",
  ]);
  t.strictSame(listCertificateNodes({ subject: { CN: "n1" } }), ["n1"]);
  t.strictSame(listCertificateNodes({}), []);
});
