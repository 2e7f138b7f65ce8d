/**
 * The title prefix of the placeholder test that parts.ts declares when a program is missing. The reporter lists these
 * tests.
 */
export const MISSING_PART = 'needs a missing program: ';
