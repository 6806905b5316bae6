import t from "tap";
import { apiVersionOf } from "../../src/features/kubernetes/object.ts";
import type { Resource } from "../../src/features/kubernetes/resource.ts";
import { differences } from "../features/kubernetes/conformance/differences.ts";
import { KubeHarness } from "../features/kubernetes/harness.ts";
import {
  findReachableFields,
  type ReachableField,
} from "../features/kubernetes/support/reachable-fields.ts";
import { checkGeneratedBlocks, code, codeList, renderTable } from "./generated.ts";

function renderKinds(resources: readonly Resource[]): string {
  const rows = [...Map.groupBy(resources, apiVersionOf)].map(([apiVersion, group]) => {
    const list = (isStored: boolean) =>
      group
        .filter(({ stored }) => Boolean(stored) === isStored)
        .map(({ kind }) => kind)
        .join(", ");
    return [code(apiVersion), list(true), list(false)];
  });
  return renderTable(["API version", "Can be created", "Cannot be created"], rows);
}

function describeVerdict({ verdict }: ReachableField): string {
  const { level = "refused", note = "", except = [] } = verdict ?? {};
  const allowed = except.map((value) => code(JSON.stringify(value))).join(" or ");
  const condition = allowed === "" ? "" : `, unless ${allowed}`;
  // The page's introduction says that such fields have no effect.
  const reason = note.replace(/^(it )?has no effect[:.] /, "");
  return `**${level}**${condition}: ${reason}`;
}

function hasLimit({ verdict }: ReachableField): boolean {
  return verdict?.level !== "works" || Boolean(verdict.note);
}

function listByType(fields: readonly ReachableField[]): readonly (readonly string[])[] {
  return [...Map.groupBy(fields, ({ type }) => type)].map(([type, group]) => [
    type,
    codeList(group.map(({ name }) => name)),
  ]);
}

/** Renders a table for each kind, with one row for each verdict. */
function renderLimitedFields(fields: readonly ReachableField[]): string {
  const sections = [...Map.groupBy(fields, ({ kind }) => kind)].map(([kind, ofKind]) => {
    const sorted = ofKind.toSorted((a, b) => a.type.localeCompare(b.type, "en"));
    const rows = [...Map.groupBy(sorted, describeVerdict)].map(([verdict, group]) => {
      const types = listByType(group).map(([type, names]) => `${type} ${names}`);
      return [types.join("; "), verdict];
    });
    return `### ${kind}\n\n${renderTable(["Fields", "Verdict"], rows)}`;
  });
  return sections.join("\n\n");
}

t.test("the Kubernetes support page matches the kinds, verdicts and differences", async (t) => {
  await using harness = await KubeHarness.start();
  const reachable = [...findReachableFields(harness.resources).values()];
  const fields = reachable.filter(({ name }) => name !== "spec");
  checkGeneratedBlocks(t, "kubernetes.md", {
    kinds: renderKinds(harness.resources),
    limited: renderLimitedFields(fields.filter(hasLimit)),
    differences: differences.map(({ text }) => `- ${text}`).join("\n"),
  });
});
