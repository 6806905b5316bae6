/** Stands in for a value or text that the reader may not see. */
export const mask = "<hidden by skein>";
