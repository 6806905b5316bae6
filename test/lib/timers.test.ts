import { readFileSync } from "node:fs";
import { glob } from "node:fs/promises";
import { join } from "node:path";
import t from "tap";
import ts from "typescript";

/** The only module that can wait longer than Node's timers allow. */
const clocks = "src/lib/io/system.ts";
/** Node fires a longer timer after one millisecond. */
const longestMs = 2 ** 31 - 1;

t.test("every direct use of a Node timer has a bounded delay", async (t) => {
  const root = join(import.meta.dirname, "../..");
  const files: ts.SourceFile[] = [];
  for await (const path of glob("src/**/*.ts", { cwd: root })) {
    const text = readFileSync(join(root, path), "utf8");
    // Parsing is slow, so skip files without timers or exported durations.
    if (
      !/setTimeout|AbortSignal\.timeout|setInterval|timers\/promises|export const \w+Ms\b/i.test(
        text,
      )
    )
      continue;
    files.push(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true));
  }
  const exported = files.flatMap((file) => [...collectConstants(file)]);
  const unbounded: string[] = [];
  let timers = 0;
  for (const file of files) {
    const path = file.fileName;
    if (path === clocks) continue;
    const constants = new Map([...exported, ...collectConstants(file)]);
    for (const { call, length } of findTimers(file)) {
      timers += 1;
      const ms = length === undefined ? 0 : findUpperBound(length, constants);
      if (ms !== undefined && ms <= longestMs) continue;
      const { line } = file.getLineAndCharacterOfPosition(call.getStart());
      unbounded.push(`${path}:${line + 1}: ${call.expression.getText()}`);
    }
  }
  t.ok(timers > 0);
  t.strictSame(unbounded, [], "use systemClock.sleep or timeoutSignal of lib/io/system.ts");
});

type Timer = { readonly call: ts.CallExpression; readonly length: ts.Expression | undefined };

function findTimers(file: ts.SourceFile): readonly Timer[] {
  const sleeps = findPromiseTimers(file);
  const found: Timer[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isCallExpression(node)) {
      const name = node.expression.getText();
      if (sleeps.has(name) || name === "AbortSignal.timeout") {
        found.push({ call: node, length: node.arguments[0] });
      } else if (/^(global(This)?\.)?set(Timeout|Interval)$/.test(name)) {
        found.push({ call: node, length: node.arguments[1] });
      }
    }
    ts.forEachChild(node, visit);
  };
  visit(file);
  return found;
}

/** Returns the local names of the timers imported from `node:timers/promises`. */
function findPromiseTimers(file: ts.SourceFile): ReadonlySet<string> {
  const names = new Set<string>();
  for (const statement of file.statements) {
    if (!ts.isImportDeclaration(statement)) continue;
    const { moduleSpecifier, importClause } = statement;
    if (!ts.isStringLiteral(moduleSpecifier) || moduleSpecifier.text !== "node:timers/promises")
      continue;
    const bindings = importClause?.namedBindings;
    if (bindings === undefined || !ts.isNamedImports(bindings)) continue;
    for (const { name, propertyName } of bindings.elements) {
      if ((propertyName ?? name).text !== "setImmediate") names.add(name.text);
    }
  }
  return names;
}

function collectConstants(file: ts.SourceFile): ReadonlyMap<string, ts.Expression> {
  const declared = file.statements
    .filter(ts.isVariableStatement)
    .flatMap(({ declarationList }) => declarationList.declarations);
  return new Map(
    declared.flatMap(({ name, initializer }) =>
      initializer === undefined ? [] : [[name.getText(), initializer]],
    ),
  );
}

/** Returns a static upper bound for an expression, if there is one. */
function findUpperBound(
  expression: ts.Expression,
  constants: ReadonlyMap<string, ts.Expression>,
): number | undefined {
  const bound = (each: ts.Expression) => findUpperBound(each, constants);
  if (ts.isNumericLiteral(expression)) return Number(expression.text);
  if (ts.isParenthesizedExpression(expression)) return bound(expression.expression);
  if (ts.isIdentifier(expression)) {
    const value = constants.get(expression.text);
    return value === undefined ? undefined : bound(value);
  }
  if (ts.isCallExpression(expression) && expression.expression.getText() === "Math.min") {
    const known = expression.arguments.map(bound).filter((each) => each !== undefined);
    return known.length === 0 ? undefined : Math.min(...known);
  }
  if (ts.isCallExpression(expression) && expression.expression.getText() === "backoffMs") {
    const [, policy] = expression.arguments;
    return policy && bound(policy);
  }
  if (ts.isConditionalExpression(expression)) {
    const [first, second] = [bound(expression.whenTrue), bound(expression.whenFalse)];
    return first === undefined || second === undefined ? undefined : Math.max(first, second);
  }
  if (ts.isObjectLiteralExpression(expression)) {
    const cap = expression.properties
      .filter(ts.isPropertyAssignment)
      .find(({ name }) => name.getText() === "maxMs");
    return cap && bound(cap.initializer);
  }
  if (!ts.isBinaryExpression(expression)) return undefined;
  const [left, right] = [bound(expression.left), bound(expression.right)];
  if (left === undefined || right === undefined) return undefined;
  switch (expression.operatorToken.kind) {
    case ts.SyntaxKind.PlusToken:
      return left + right;
    case ts.SyntaxKind.MinusToken:
      return left - right;
    case ts.SyntaxKind.AsteriskToken:
      return left * right;
    case ts.SyntaxKind.AsteriskAsteriskToken:
      return left ** right;
    default:
      return undefined;
  }
}
