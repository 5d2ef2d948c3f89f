/** The tests in `test/threads/serve/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/threads/serve');
