// The runner repeats this file on each engine. Together, the engines are the ends of the table.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import t from "tap";
import { selectedEngine } from "../../../../scripts/engines/engines.ts";
import { isAtLeast, seriesOf, supportedVersions } from "../../../../src/lib/supported-versions.ts";
import { whyNoDocker } from "../docker-fixture.ts";

const skip = (await whyNoDocker()) ?? false;

function readEngineVersion(): string {
  const args = ["version", "--format={{.Server.Version}}"];
  return execFileSync("docker", args, { encoding: "utf8" }).trim();
}

if (selectedEngine === undefined) {
  const isDebian12 = !skip && readFileSync("/etc/os-release", "utf8").includes("=bookworm");
  const notOldest = skip || (!isDebian12 && "needs Debian 12, which has the oldest Docker");
  t.test("the host's Docker is the oldest supported one", { skip: notOldest }, async (t) => {
    t.equal(seriesOf(readEngineVersion()), supportedVersions.docker.oldest);
  });
} else if (selectedEngine === "podman-old") {
  t.test("Debian 13's Podman is the oldest supported one", { skip }, async (t) => {
    t.equal(seriesOf(readEngineVersion()), supportedVersions.podman.oldest);
  });
} else {
  // Debian may have moved on, but the table must claim no version beyond the one that runs.
  t.test("the unpacked engine is at least the newest supported one", { skip }, async (t) => {
    const { newest } = supportedVersions[selectedEngine === "podman" ? "podman" : "docker"];
    const version = readEngineVersion();
    t.ok(isAtLeast(version, newest), `${version} is ${newest} or newer`);
  });
}
