/** Whether tests run that take minutes: `npm test -- --long`. */
export const isLong: boolean = process.env["SKEIN_LONG"] === "1";
