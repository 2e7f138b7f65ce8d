/** The last effect of every dry run. The console omits it from its previews. */
export const NOTHING_CHANGED = 'nothing was changed';
