import { execFileSync, spawnSync } from "node:child_process";
import t from "tap";

const skip =
  spawnSync("unshare", ["--net", "iptables", "-S"]).status !== 0 && "needs root and iptables";

const script = `
import { execSync } from "node:child_process";
import { permitInput } from "${import.meta.resolve("../../../../src/proxy/discovery/io/netfilter/input-permit.ts")}";
const step = async (command, bridges) => {
  execSync(command);
  await permitInput("198.18.0.0/15", bridges);
  console.log(String(execSync("iptables -S INPUT")).match(/-i \\S+/g).join(" "));
};
await step("iptables -A INPUT -i lo -j ACCEPT", ["docker0"]);
await step("iptables -P INPUT DROP", ["docker0"]);
await step("true", ["docker0", "mine"]);
await step("true", []);
`;

t.test(
  "permitInput adds one rule per bridge to a default-deny chain, and removes them again",
  { skip },
  async (t) => {
    const output = execFileSync(
      "unshare",
      ["--net", process.execPath, "--input-type=module", "-e", script],
      { encoding: "utf8" },
    );
    t.strictSame(output.trim().split("\n"), [
      "-i lo",
      "-i docker0 -i lo",
      "-i mine -i docker0 -i lo",
      "-i lo",
    ]);
  },
);
