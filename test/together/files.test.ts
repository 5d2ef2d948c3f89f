/** The tests in `test/threads/files/` and `test/threads/follow/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/threads/files', 'test/threads/follow');
