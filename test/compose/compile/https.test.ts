import t from "tap";
import { renderManifest } from "../../../src/compose/render/render-manifest.ts";
import { matchWhole } from "../../match-whole.ts";
import { findProblems, parseValid, web, webFile } from "../parse.ts";

const withRule = (keys: string) =>
  `name: shop\n${webFile(`x-ingress: [{ host: a.test, port: 80, ${keys} }]`)}secrets:
  chain: { file: ./chain.pem }
  key: { external: true }
`;

t.test(
  "a custom certificate refers to secrets without mounting them, and round-trips",
  async (t) => {
    const manifest = parseValid(withRule("certificate: chain, key: key, https_redirect: false"));
    const [service] = manifest.services;
    t.strictSame(service?.ingress[0]?.https, {
      certificate: "shop_chain",
      key: "key",
      redirects: false,
    });
    t.equal(service?.template.values, undefined);
    t.strictSame(parseValid(JSON.stringify(renderManifest(manifest))).services, manifest.services);
  },
);

t.test(
  "the default TLS mode is not stored, and uncloud's /https enables the redirect",
  async (t) => {
    const plain = { host: "a.test", path: "/", port: 80 };
    t.strictSame(parseValid(withRule("tls: auto")).services[0]?.ingress, [plain]);
    t.strictSame(web('x-ports: ["a.test:80/https"]').ingress, [
      { ...plain, https: { redirects: true } },
    ]);
  },
);

t.test("keys that contradict each other are refused", async (t) => {
  matchWhole(t, findProblems(withRule("certificate: chian")), [/did you mean `chain`/]);
  matchWhole(t, findProblems(withRule("key: key")), [/without `certificate`/]);
  matchWhole(t, findProblems(withRule("certificate: chain, tls: local")), [
    /cannot be combined with/,
  ]);
  matchWhole(t, findProblems(withRule("https_redirect: true, tls: off")), [
    /cannot be combined with/,
  ]);
});
