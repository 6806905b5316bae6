import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import ts from "typescript";

const root = join(import.meta.dirname, "../../..");
/** The readers of stored sentences, and the mask for error messages in a debug bundle. */
const exempt = ["src/model/reasons/legacy/**", "src/model/reasons/mask-quotations.ts"];

/** Files that match the text of other programs and formats: the number of patterns, and whose text. */
const foreignText: Readonly<Record<string, readonly [patterns: number, source: string]>> = {
  "src/agent/runtime/io/docker/address/task-addresses.ts": [1, "Docker, Podman and runc"],
  "src/agent/runtime/io/docker/containers/docker-lifecycle.ts": [1, "Docker"],
  "src/agent/runtime/io/docker/docker-engine.ts": [2, "runc"],
  "src/agent/runtime/io/docker/docker-failures.ts": [3, "Docker and the kernel"],
  "src/agent/runtime/io/docker/images/docker-images.ts": [1, "Docker"],
  "src/agent/runtime/io/docker/images/docker-login.ts": [1, "registries"],
  "src/agent/runtime/io/docker/images/docker-pins.ts": [1, "registries"],
  "src/agent/runtime/io/docker/volumes/docker-volume-store.ts": [1, "Docker"],
  "src/agent/start-failure.ts": [1, "the kernel"],
  // api/server/redaction.test.ts fails if the scheduler's text no longer matches.
  "src/api/server/rbac/redaction.ts": [1, "the placements that tasks and events have stored"],
  "src/cli/compat/match-alias.ts": [1, "the command lines of kubectl"],
  "src/cli/parse.ts": [2, "commander, and a command line"],
  "src/compose/load/syntax-problems.ts": [3, "the YAML parser"],
  "src/features/backups/io/databases/load-dump.ts": [1, "the clients of databases"],
  "src/features/backups/io/repository.ts": [2, "restic"],
  "src/features/certificates/io/key-pair.ts": [1, "PEM"],
  "src/features/diagnostics/network/io/forward-probe.ts": [1, "nft"],
  "src/features/diagnostics/network/io/probe.ts": [1, "nsenter"],
  "src/features/firewall/io/host-firewall.ts": [1, "nft"],
  "src/automation/gitops/releases/io/helm.ts": [1, "Helm"],
  "src/automation/gitops/render/io/sandbox.ts": [1, "the Go runtime"],
  "src/features/policy/images/io/cosign.ts": [3, "cosign"],
  "src/features/replication/io/btrfs/tools.ts": [1, "btrfs-progs"],
  "src/client/rollout/rollout-failures.ts": [1, "a job's output"],
  "src/features/upgrade/io/exit-cause.ts": [1, "Node and the dynamic linker"],
  "src/lib/error-lines.ts": [2, "the output of applications"],
  "src/model/spec/diff/compare.ts": [2, "the keys of a flattened spec"],
  "src/model/state/automation/receiver.ts": [1, "PEM"],
  "src/node/outbound-settings.ts": [1, "PEM"],
  "src/proxy/discovery/io/netfilter/choose-backend.ts": [1, "ip, nft and iptables"],
  "src/proxy/http/proxy-header.ts": [1, "the PROXY protocol"],
  "src/raft/io/directory-lock.ts": [1, "SQLite"],
};

const searchMethod =
  /^(?:includes|startsWith|endsWith|indexOf|lastIndexOf|split|replace|replaceAll|match)$/;
const messageSearch =
  /(?:[mM]essage|stopReason|messageOf\(\w+\))\??\.(?:includes|startsWith|endsWith)$/;

/** Whether a string is searched for or compared with, rather than shown. */
function isSearchOperand(node: ts.Node): boolean {
  const { parent } = node;
  if (ts.isTemplateSpan(parent) || ts.isTemplateExpression(parent)) return isSearchOperand(parent);
  if (ts.isBinaryExpression(parent)) return /^[!=]==$/.test(parent.operatorToken.getText());
  if (ts.isNewExpression(parent)) return parent.expression.getText() === "RegExp";
  if (!ts.isCallExpression(parent)) return ts.isCaseClause(parent);
  const {
    expression,
    arguments: [first],
  } = parent;
  return (
    first === node &&
    ts.isPropertyAccessExpression(expression) &&
    searchMethod.test(expression.name.text)
  );
}

/**
 * Counts, by file, the substring searches in a message, and the patterns with a phrase of two or more
 * words that also occurs in a string of the sources.
 */
function countMatches(sources: Readonly<Record<string, string>>): Record<string, number> {
  const strings: string[] = [];
  const patterns: { path: string; text: string }[] = [];
  const found: string[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isCallExpression(node) && messageSearch.test(node.expression.getText())) {
      found.push(node.getSourceFile().fileName);
    } else if (ts.isLiteralExpression(node) || ts.isTemplateLiteralToken(node)) {
      const isPattern = ts.isRegularExpressionLiteral(node) || isSearchOperand(node);
      if (isPattern) patterns.push({ path: node.getSourceFile().fileName, text: node.text });
      else strings.push(node.text);
    } else ts.forEachChild(node, visit);
  };
  for (const [path, text] of Object.entries(sources))
    visit(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true));
  const ownText = strings.join("\n");
  for (const { path, text } of patterns) {
    const phrases = text
      .replace(/\\\w/g, "|")
      .replaceAll("(?:", "")
      .match(/[a-z]{2,}(?: [a-z]{2,})+/gi);
    if (phrases?.some((phrase) => ownText.includes(phrase))) found.push(path);
  }
  return Object.fromEntries(
    [...Map.groupBy(found, (path) => path)].map(([path, all]) => [path, all.length]),
  );
}

t.test("no decision depends on the text of Skein's messages", async (t) => {
  const paths = globSync("src/**/*.{ts,tsx}", { cwd: root, exclude: exempt });
  const sources = paths.map((path) => [path, readFileSync(join(root, path), "utf8")]);
  const listed = Object.entries(foreignText).map(([path, [count]]) => [path, count]);
  t.strictSame(
    countMatches(Object.fromEntries(sources)),
    Object.fromEntries(listed),
    "Add a reason code or a field instead: docs/reference/codes.md#reason-codes",
  );
});

t.test(
  "the search finds patterns, comparisons and prefixes, but not another program's text",
  async (t) => {
    t.strictSame(
      countMatches({
        "producer.ts": 'throw new Error("The disk is full.");',
        "consumer.ts":
          '/disk is (\\w+)/.test(a); a === "The disk is full."; a.split(" is full"); error.message.startsWith(prefix);',
        "adapter.ts": "/no such image/.test(a);",
      }),
      { "consumer.ts": 4 },
    );
  },
);
