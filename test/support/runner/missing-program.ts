/**
 * The title prefix of the placeholder test that programs.ts declares when a program is missing. The reporter lists
 * these tests.
 */
export const MISSING_PROGRAM = 'needs a missing program: ';
