/** The certificates of make-intermediate.sh. `NAME-leaf` is issued by `NAME`, and every leaf has the key `leaf.key`. */
import { openPemFolder } from './pems.ts';

export const { findPem, readPems } = openPemFolder('intermediate');
