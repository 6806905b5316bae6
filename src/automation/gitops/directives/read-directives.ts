import type { KubeObject } from "../../../features/kubernetes/object.ts";
import { directives, type Effects, syncOptions } from "./table.ts";

export type Directives = Effects & {
  readonly wave: number;
  readonly warnings: readonly string[];
  readonly refusals: readonly string[];
};

/** Reads labels and annotations alike, as Flux does. */
export function readDirectives(object: KubeObject): Directives {
  let result: Directives = { wave: 0, warnings: [], refusals: [] };
  for (const [key, text] of listSettings(object)) {
    const row = directives.find(
      (directive) => directive.key.test(key) && (directive.value?.test(text) ?? true),
    );
    if (row === undefined) continue;
    const { key: _key, value: _value, isWave, warning, refusal, ...effects } = row;
    const quote = (rest: string | undefined) => (rest ? `\`${key}: ${text}\` ${rest}` : []);
    result = {
      ...result,
      ...effects,
      wave: isWave ? Number(text) : result.wave,
      warnings: result.warnings.concat(quote(warning)),
      refusals: result.refusals.concat(quote(refusal)),
    };
  }
  return result;
}

function listSettings({ metadata }: KubeObject): readonly (readonly [string, string])[] {
  const pairs = [metadata?.labels, metadata?.annotations].flatMap((map) =>
    Object.entries(map ?? {}),
  );
  return pairs.flatMap(([key, value]) => {
    const text = String(value).replaceAll(/\s/g, "");
    const parts = syncOptions.test(key) ? text.split(",").filter(Boolean) : [text];
    return parts.map((part) => [key, part] as const);
  });
}
