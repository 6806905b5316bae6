// Table rows for the Gateway API, from the type declarations of its npm package.

import { readFileSync } from "node:fs";
import ts from "typescript";
import type { FieldRow, TypeRow } from "../../src/features/kubernetes/schema/table-format.ts";

export const gatewayPrefix = "gateway.v1.";

/** What the declarations do not say. All other lists are replaced as a whole. */
const extras: Readonly<Record<string, Partial<FieldRow>>> = {
  metadata: { zero: "fill" },
  spec: { zero: "fill" },
  listeners: { keys: ["name"] },
};

export function describeGatewayType(name: string): TypeRow {
  const declaration = readDeclaration(name);
  const members = ts.isClassDeclaration(declaration) ? [...declaration.members] : [];
  const fields = members
    .filter(ts.isPropertyDeclaration)
    .filter(({ modifiers }) => !modifiers)
    .map((member) => {
      const field = member.name.getText().replaceAll('"', "");
      const type = formatType(member.type?.getText() ?? "");
      return [field, { type, ...(!member.questionToken && { required: true }), ...extras[field] }];
    });
  return { fields: Object.fromEntries(fields) };
}

function readDeclaration(name: string) {
  const url = import.meta.resolve(
    `@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/${name}`,
  );
  const text = readFileSync(new URL(url.replace(/js$/, "d.ts")), "utf8");
  const { statements } = ts.createSourceFile(name, text, ts.ScriptTarget.Latest, true);
  const declaration =
    statements.find(ts.isClassDeclaration) ?? statements.find(ts.isTypeAliasDeclaration);
  if (!declaration) throw new Error(`${url} declares no type.`);
  return declaration;
}

function formatType(text: string): string {
  if (text === "string" || text.startsWith('"')) return "string";
  if (/^(number$|\d)/.test(text)) return "int32";
  if (text === "boolean") return text;
  const item = /^Array<(.+)>$/s.exec(text)?.[1];
  if (item) return `[]${formatType(item)}`;
  const value = /\[key: string\]: (\w+)/.exec(text)?.[1];
  if (value) return `{}${formatType(value)}`;
  const [, origin, name] = /(Meta|Apis)V1(\w+)$/.exec(text) ?? [];
  if (!name) throw new Error(`Unknown Gateway API type ${text}.`);
  if (origin === "Meta") return `meta.v1.${name}`;
  const declaration = readDeclaration(name);
  return ts.isTypeAliasDeclaration(declaration)
    ? formatType(declaration.type.getText())
    : gatewayPrefix + name;
}
