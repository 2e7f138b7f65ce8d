/** Setup file. Test files share a process, so each file's child processes are killed when the file finishes. */
import { afterAll } from 'vitest';
import { killChildren } from '../child.ts';

afterAll(killChildren);
