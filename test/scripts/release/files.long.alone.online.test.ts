// Runs alone, because `npm pack` rewrites the checkout's dist/.

import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import t from "tap";
import { buildReleaseFiles } from "../../../scripts/release/files.ts";
import { notLong } from "../../tier.ts";
import { noValidator, validateSbom } from "./validate-sbom.ts";

const skip = notLong ?? noValidator;
const timeout = 900_000;
t.setTimeout(timeout);

t.test(
  "a release has checksums, and an SBOM and licences in each package",
  { skip, timeout },
  async (t) => {
    const scratch = t.testdir();
    const cwd = join(scratch, "release");
    const names = buildReleaseFiles(cwd).map((path) => basename(path));
    const checked = execFileSync("sha256sum", ["--check", "SHA256SUMS"], { cwd, encoding: "utf8" });
    t.strictSame(
      checked.match(/^[^:\n]+/gm),
      names.filter((name) => name !== "SHA256SUMS"),
    );
    t.throws(() => buildReleaseFiles(cwd), /is not empty/);

    const readSbom = (suffix: string) =>
      readFileSync(
        join(cwd, `${names.find((name) => name.endsWith(`${suffix}.cdx.json`))}`),
        "utf8",
      );
    const bundled = JSON.parse(readSbom(".tgz")).components;
    const debs = names.filter((name) => name.endsWith(".deb"));
    t.equal(debs.length, 2);
    for (const deb of debs) {
      const tree = join(scratch, deb);
      execFileSync("dpkg-deb", ["--extract", deb, tree], { cwd });
      const read = (path: string) => readFileSync(join(tree, "usr/lib/skein", path));
      t.equal(validateSbom(readSbom(deb)), "");
      const { components } = JSON.parse(readSbom(deb));
      const node = components.pop();
      t.strictSame(components, bundled);
      t.equal(node.hashes[0].content, hash("sha256", read(`node_modules/${node.name}/bin/node`)));
      for (const path of ["dist/THIRD-PARTY-LICENCES", `node_modules/${node.name}/LICENSE`])
        t.ok(read(path).includes("Permission is hereby granted"), path);
    }
  },
);
