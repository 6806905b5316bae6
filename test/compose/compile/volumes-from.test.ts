import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { findProblems, parseValid } from "../parse.ts";

const file = (...services: readonly string[]) =>
  `volumes: {data: {external: true}}\nservices:\n${services.map((each) => `  ${each}\n`).join("")}`;
const source = "a: {image: i, tmpfs: /t, volumes: [data:/data, /anon, '/srv/c:/conf:ro']}";
const mountsOf = (spec: ServiceSpec | undefined) =>
  spec?.template.mounts.map((each) => `${each.source}:${each.target}${each.readOnly ? ":ro" : ""}`);

t.test("`volumes_from` passes mounts along a chain, and leaves the source alone", async (t) => {
  const manifest = parseValid(
    file(
      "c: {image: i, volumes_from: ['b:ro']}",
      "b: {image: i, volumes_from: ['a:rw'], volumes: [/srv/b:/conf]}",
      source,
    ),
  );
  const [a, b, c] = manifest.services;
  t.strictSame(a, parseValid(file(source)).services[0]);
  t.strictSame(mountsOf(b), ["/srv/b:/conf", "data:/data"]);
  t.strictSame(mountsOf(c), ["/srv/b:/conf:ro", "data:/data:ro"]);
  t.strictSame(c?.template.volumeSources, [{ service: "b", container: "", readOnly: true }]);
  t.strictSame(c?.volumes, { data: { isExternal: true } });
  matchWhole(t, c?.dependsOn, [{ service: "b", condition: "started", restart: true }]);
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
});

t.test("`volumes_from` works between pods, which an export keeps apart", async (t) => {
  const manifest = parseValid(
    file(
      "a: {image: i, x-pod: p}",
      "b: {image: i, x-pod: p, healthcheck: {test: x}}",
      "c: {image: i}",
      "d: {image: i, network_mode: 'service:c', healthcheck: {test: x}, volumes_from: [b]}",
    ),
  );
  const [user] = manifest.services;
  t.strictSame(user?.template.pod?.others[0]?.volumeSources, [
    { service: "p", container: "b", readOnly: false },
  ]);
  t.equal(user?.update.order, "stop-first");
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
});

t.test("services that cannot be one pod stay apart", async (t) => {
  for (const keys of ["hostname: h", "scale: 0", "scale: 3"]) {
    const user = `b: {image: i, restart: always, volumes_from: [a], ${keys}}`;
    t.equal(
      parseValid(file("a: {image: i, restart: always, scale: 1}", user)).services.length,
      2,
      keys,
    );
  }
});

t.test("a source that cannot share its volumes is reported", async (t) => {
  const using = (keys: string) =>
    file(`a: {image: i, ${keys}}`, "b: {image: i, volumes_from: [a]}");
  matchWhole(t, parseValid(using("scale: 0")).notices, [/gets only its named volumes/]);
  matchWhole(t, findProblems(using("profiles: [x]")), [/`a` belongs to an inactive profile/]);
  matchWhole(t, findProblems(using("volumes_from: [b]")), [/dependency cycle/]);
});
