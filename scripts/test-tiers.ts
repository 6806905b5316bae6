/** The tiers of the test suite, from the fastest to the slowest. */
export const tiers = ["fast", "ci", "full", "long"] as const;
export type Tier = (typeof tiers)[number];
