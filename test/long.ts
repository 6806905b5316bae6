/** Whether tests run that take minutes: `npm test -- --long`. */
export const isLong: boolean = process.env["SKEIN_LONG"] === "1";

/** Why such a test is skipped; undefined when it runs. */
export const notLong: string | undefined = isLong ? undefined : "takes minutes: npm test -- --long";
