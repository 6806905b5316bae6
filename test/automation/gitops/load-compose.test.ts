import t, { type Test } from "tap";
import { Checkout } from "../../../src/automation/gitops/render/io/checkout.ts";
import { loadCompose } from "../../../src/automation/gitops/render/io/load-compose.ts";
import { Decryptor } from "../../../src/automation/gitops/render/io/sops.ts";

function openRepository(t: Test, texts: Readonly<Record<string, string>>) {
  const entries = Object.entries(texts).map(([path, text]) => ({
    path,
    mode: "100644",
    objectId: "",
    size: text.length,
  }));
  const checkout = new Checkout(t.testdir(texts), entries);
  return async (files: readonly string[], variables: Readonly<Record<string, string>> = {}) => {
    const settings = { namespace: "shop", path: ".", variables };
    const warnings: string[] = [];
    const { manifest } = await loadCompose({
      settings,
      checkout,
      decryptor: new Decryptor(checkout, { ...settings, ageKey: "" }),
      directory: ".",
      files,
      digest: JSON.stringify,
      warn: (text) => warnings.push(text),
      signal: new AbortController().signal,
    });
    return { images: manifest.services.map(({ template }) => template.image), warnings };
  };
}

t.test("the files that a source names replace the default Compose file", async (t) => {
  const load = openRepository(t, {
    "compose.yaml": "services: {debug: {image: debug}}",
    "production.yaml": "services: {db: {image: db}}",
  });
  t.strictSame(await load([]), { images: ["debug"], warnings: [] });
  t.strictSame(await load(["production.yaml"]), { images: ["db"], warnings: [] });
});

t.test("a source follows Compose's own variables, or warns about them", async (t) => {
  const load = openRepository(t, {
    "compose.yaml": "services: {db: {image: 'db:$TAG'}}",
    ".env": "TAG=staging",
    "production.env": "TAG=production\nCOMPOSE_REMOVE_ORPHANS=1\nCOMPOSE_MENU=1",
  });
  const { images, warnings } = await load([], { COMPOSE_ENV_FILES: "production.env" });
  t.strictSame(images, ["db:production"]);
  t.match(warnings.join("\n"), /^COMPOSE_MENU has no effect.*\nCOMPOSE_REMOVE_ORPHANS has no.*$/);
  await t.rejects(load([], { COMPOSE_ENV_FILES: "../outside.env" }), { code: "render_failed" });
});

t.test("a misspelt protective key fails the render", async (t) => {
  const load = openRepository(t, {
    "compose.yaml":
      "services: {db: {image: db, volumes: [data:/db]}}\nvolumes: {data: {x-copy: 2}}",
  });
  await t.rejects(load([]), { code: "render_failed", message: /did you mean `x-copies`/ });
});
