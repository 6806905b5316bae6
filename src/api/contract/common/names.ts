import { z } from "zod";
import { namespaceProblem, serviceNameProblem } from "../../../model/state/names.ts";
import { quotesInput } from "../validation-text.ts";

/** The names that requests may hold: the same in every route. */

export const namespaceName: z.ZodString = z.string().superRefine(checkedBy(namespaceProblem));
export const serviceName: z.ZodString = z.string().superRefine(checkedBy(serviceNameProblem));

/** Earlier versions let other names in. What has one must be found to be removed. */
export const anyNamespace: z.ZodString = z.string().min(1).max(128);

export const serviceParams: z.ZodObject<{ namespace: z.ZodString; name: z.ZodString }> = z.object({
  namespace: namespaceName,
  name: serviceName,
});

function checkedBy(
  problemOf: (text: string) => string | undefined,
): (text: string, context: z.RefinementCtx<string>) => void {
  return (text, context) => {
    const message = problemOf(text);
    if (message !== undefined) context.addIssue({ code: "custom", message, ...quotesInput });
  };
}
