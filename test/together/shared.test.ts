/** The tests in `test/threads/shared/` and `test/threads/table/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/threads/shared', 'test/threads/table');
