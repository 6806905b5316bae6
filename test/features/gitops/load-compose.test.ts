import t from "tap";
import { Checkout } from "../../../src/features/gitops/render/io/checkout.ts";
import { loadCompose } from "../../../src/features/gitops/render/io/load-compose.ts";
import { Decryptor } from "../../../src/features/gitops/render/io/sops.ts";

t.test("the files that a source names replace the default Compose file", async (t) => {
  const texts = {
    "compose.yaml": "services: {debug: {image: debug}}",
    "production.yaml": "services: {db: {image: db}}",
  };
  const entries = Object.entries(texts).map(([path, text]) => ({
    path,
    mode: "100644",
    objectId: "",
    size: text.length,
  }));
  const checkout = new Checkout(t.testdir(texts), entries);
  const settings = { namespace: "shop", path: "." };
  const listServices = async (files: readonly string[]) => {
    const { manifest } = await loadCompose({
      settings,
      checkout,
      decryptor: new Decryptor(checkout, { ...settings, ageKey: "" }),
      directory: ".",
      files,
      digest: JSON.stringify,
      warn: (text) => t.fail(text),
      signal: new AbortController().signal,
    });
    return manifest.services.map(({ name }) => name);
  };
  t.strictSame(await listServices([]), ["debug"]);
  t.strictSame(await listServices(["production.yaml"]), ["db"]);
});
