import { join } from "node:path";
import t from "tap";
import { refuseDowngrade } from "../../../src/cli/install/downgrade.ts";
import { isOlderRelease } from "../../../src/features/upgrade/index.ts";
import { VersionStore } from "../../../src/features/upgrade/io/version-store.ts";

t.test("isOlderRelease orders releases and prereleases, and ignores the build", async (t) => {
  const ordered = ["0.3.0-rc.2", "0.3.0-rc.10", "0.3.0", "0.3.1", "0.10.0", "1.0.0"];
  for (const [index, name] of ordered.entries()) {
    const older = ordered.filter((each) => isOlderRelease(`${each}+1a`, `${name}+2b`));
    t.strictSame(older, ordered.slice(0, index));
  }
});

t.test("install refuses a package older than the installed or upgraded version", async (t) => {
  const files = (version: string) => ({
    "package.json": JSON.stringify({ name: "skein", version }),
    bin: { skein: "" },
    deploy: { "skein.service": "" },
  });
  const at = t.testdir({
    1: files("1.0.0"),
    2: files("2.0.0"),
    3: files("3.0.0"),
    4: files("4.0.0"),
  });
  const install =
    (major: string, installed = "2") =>
    () =>
      refuseDowngrade(join(at, major), at, join(at, installed, "bin/skein"));
  t.doesNotThrow(install("1", "none"));
  t.throws(install("1"), /from 2\.0\.0 to 1\.0\.0/);
  t.doesNotThrow(install("3"));

  const versions = new VersionStore(at, join(at, "2"));
  versions.write({ ...versions.read(), current: { name: "4.0.0+1a2b3c4d", rules: 7 } });
  t.throws(install("3"), /from 4\.0\.0\+1a2b3c4d to 3\.0\.0/);
  t.throws(install("3", "none"), { code: "conflict" }, "also after an uninstall");
  t.doesNotThrow(install("2"), "the same package keeps the upgrade");
  t.doesNotThrow(install("4"));
});
