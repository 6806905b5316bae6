import { chmodSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import type { Session } from "../../../src/cli/session/session.ts";
import { uploadRegistryLogins } from "../../../src/client/deploy/images/upload-logins.ts";
import { serviceSpec, template } from "../../builders.ts";
import { quietSession } from "../../cli/views.ts";

const helper = `#!/bin/sh
read -r address
case $address in
  a.test) echo '{"Username": "helped", "Secret": "s"}' ;;
  b.test) echo '{"Username": "<token>", "Secret": "t"}' ;;
  broken.test) echo hunter2; exit 1 ;;
  *) echo credentials not found in native keychain; exit 1 ;;
esac`;

const entry = (username: string) => ({ auth: btoa(`${username}:p:q`) });

/**
 * Returns the credentials that the daemon receives for this config.json, and the user's notices.
 */
async function submit(t: Test, config: object | string, ...images: readonly string[]) {
  const text = typeof config === "string" ? config : JSON.stringify(config);
  const home = t.testdir({ ".docker": { "config.json": text }, "docker-credential-ring": helper });
  chmodSync(join(home, "docker-credential-ring"), 0o700);
  const stored: Record<string, unknown> = {};
  const notes: string[] = [];
  const call = async (
    _: string,
    { params, body }: { params: { name: string }; body: { data: string } },
  ) => {
    stored[params.name] = JSON.parse(atob(body.data));
    return { isNew: false };
  };
  const session = quietSession({ call } as unknown as Session["client"], {
    environment: { HOME: home, PATH: home },
    note: (line) => notes.push(line),
  });
  await uploadRegistryLogins(session, {
    namespace: "shop",
    services: images.map((image) => serviceSpec({ template: template({ image }) })),
  });
  return { stored, output: notes.join("") };
}

t.test("only the credentials for the images' own registries are uploaded", async (t) => {
  const auths = {
    "https://index.docker.io/v1/": entry("hub"),
    "https://A.test:5000/v2/": entry("a"),
    "b.test": entry("b"),
  };
  t.strictSame((await submit(t, { auths }, "team/web:1", "a.test:5000/web")).stored, {
    "shop@docker.io": { username: "hub", password: "p:q" },
    "shop@a.test:5000": { username: "a", password: "p:q" },
  });
  const others = [
    "a.test/web",
    "b.test.c.test/web",
    "c.test/b.test/web",
    "localhost/web",
    "Box/web",
    "/bin/sleep",
  ];
  t.strictSame(await submit(t, { auths }, ...others), { stored: {}, output: "" });
});

t.test(
  "a registry's helper takes precedence over the default helper, and that over config.json",
  async (t) => {
    const config = {
      auths: { "a.test": entry("old") },
      credsStore: "ring",
      credHelpers: { "d.test": "gone" },
    };
    const { stored, output } = await submit(
      t,
      config,
      "a.test/w",
      "b.test/w",
      "c.test/w",
      "d.test/w",
    );
    t.strictSame(stored, {
      "shop@a.test": { username: "helped", password: "s" },
      "shop@b.test": { identitytoken: "t" },
    });
    t.match(
      output,
      /^warning: cannot send the credentials for d\.test .*docker-credential-gone.* not installed\. Install it.*\nIf pulls fail, .* login d\.test\n$/,
    );
  },
);

t.test("a broken file or helper is a warning that quotes neither", async (t) => {
  for (const config of ['{"auths": hunter2', { credsStore: "ring" }]) {
    const { output } = await submit(t, config, "broken.test/w");
    t.match(output, /^warning: .*(config\.json|docker-credential-ring)/);
    t.notMatch(output, "hunter2");
  }
});
