import { z } from "zod";
import { isPrefixPattern, validateNamespacePrefix } from "../../../model/state/namespace-scope.ts";
import { validateNamespaceName, validateServiceName } from "../../../model/state/validate-names.ts";
import { quotesInput } from "../validation-errors.ts";

/** Schemas for namespace and service names, shared by all routes. */

export const namespaceName: z.ZodString = z
  .string()
  .superRefine(toRefinement(validateNamespaceName));
/** A name, or a prefix pattern such as `pr-*`. */
export const namespaceOrPattern: z.ZodString = z
  .string()
  .superRefine(
    toRefinement((text) =>
      isPrefixPattern(text)
        ? validateNamespacePrefix(text.slice(0, -1))
        : validateNamespaceName(text),
    ),
  );
export const serviceName: z.ZodString = z.string().superRefine(toRefinement(validateServiceName));

/** Also accepts names that earlier versions allowed, so that those namespaces can be removed. */
export const anyNamespace: z.ZodString = z.string().min(1).max(128);

export const serviceParams: z.ZodObject<{ namespace: z.ZodString; name: z.ZodString }> = z.object({
  namespace: namespaceName,
  name: serviceName,
});

function toRefinement(
  findProblem: (text: string) => string | undefined,
): (text: string, context: z.RefinementCtx<string>) => void {
  return (text, context) => {
    const message = findProblem(text);
    if (message !== undefined) context.addIssue({ code: "custom", message, ...quotesInput });
  };
}
