import t from "tap";
import { completeSettings, resolveRef } from "../../../src/automation/gitops/source-settings.ts";

const https = { url: "https://git.example.com/shop.git", isSuspended: false };
const ssh = { url: "git@git.example.com:shop.git", isSuspended: false };

t.test("settings that cannot work are refused with the remedy", async (t) => {
  for (const [settings, credentials, message] of [
    [ssh, {}, /--ssh-key/],
    [ssh, { sshKey: "key" }, /pinned host key/],
    [{ ...ssh, knownHosts: "host" }, { sshKey: "key", password: "x" }, /uses SSH/],
    [https, { sshKey: "key" }, /uses HTTPS/],
    [{ ...https, path: "a/../.." }, {}, /not inside the repository/],
    [https, { webhookSecret: "short" }, /fewer than 16/],
    [{ ...https, webhookHost: "hooks.test" }, {}, /need a secret/],
    [{ ...https, webhookHost: "*.test" }, {}, /not a host name/],
    [{ ...https, chartHosts: ["charts.test/stable"] }, {}, /not a host alone/],
    [{ ...https, variables: { A: "x".repeat(200_000) } }, {}, /settings exceed/],
  ] as const)
    t.throws(() => completeSettings(settings, credentials), message);
});

t.test("without a ref, a source follows the default branch", async (t) => {
  const [settings, ref] = [completeSettings(https, {}), "refs/heads/trunk"];
  const refs = { commits: new Map([[ref, "c1"]]), defaultBranch: ref };
  t.strictSame(resolveRef(settings, refs), { ref, commit: "c1" });
  t.throws(() => resolveRef({ ...settings, ref: "refs/tags/trunk" }, refs), /has no tag trunk/);
  t.throws(() => resolveRef(settings, { ...refs, commits: new Map() }), /has no default branch/);
});
