/** The tests in `test/threads/programs/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/threads/programs');
