import { z } from "zod";

/** A line of the response to a pull or a load. One that fails midway still has status 200. */
export const progressLineSchema = z.object({
  /** Deprecated since API 1.48. */
  error: z.string().optional(),
  errorDetail: z.object({ message: z.string().optional() }).nullish(),
});

export function findProgressError(line: z.infer<typeof progressLineSchema>): string | undefined {
  return line.errorDetail?.message ?? line.error;
}
