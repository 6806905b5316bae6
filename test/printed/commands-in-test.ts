import ts from "typescript";

/**
 * Extracts the commands that a test runs, without `sudo`: its shell lines and argument lists.
 * Arguments of `t.*` calls are names or expectations, and are skipped.
 */
export function findCommandsInTest(code: string): readonly string[] {
  const source = ts.createSourceFile("test.ts", code, ts.ScriptTarget.Latest, true);
  const constants = new Map<string, string>();
  const textOf = (node: ts.Node): string | undefined => {
    if (ts.isStringLiteralLike(node)) return node.text;
    if (!ts.isTemplateExpression(node)) return undefined;
    const rest = node.templateSpans.map(
      ({ expression, literal }) => (constants.get(expression.getText()) ?? "_") + literal.text,
    );
    return node.head.text + rest.join("");
  };
  const isTapCall = (node: ts.Node) =>
    ts.isCallExpression(node) && /^t\.\w+$/.test(node.expression.getText());
  const lines: string[] = [];
  const visit = (node: ts.Node): void => {
    const text = textOf(node);
    if (text !== undefined && !isTapCall(node.parent)) {
      if (ts.isVariableDeclaration(node.parent)) constants.set(node.parent.name.getText(), text);
      // Quoted text may be a command that another command runs.
      lines.push(...text.split(/[;\n]/), ...text.split("'").filter((_, index) => index % 2 === 1));
    } else if (ts.isCallExpression(node) && ts.isIdentifier(node.expression)) {
      const words = node.arguments.map((each) => textOf(each) ?? "_").join(" ");
      if (node.arguments.length > 1)
        lines.push(`${node.expression.text} ${words}`, words.replace(/^(?:_ )+/, ""));
    }
    ts.forEachChild(node, visit);
  };
  visit(source);
  return lines.map((line) => line.trim().replace(/^sudo /, ""));
}

export function hasFlagsOf(command: string, printed: string): boolean {
  const flagsOf = (line: string) => new Set(line.match(/(?<= )--?[a-z][\w-]*/g));
  return flagsOf(printed).isSubsetOf(flagsOf(command));
}
