/** The tests in `test/threads/requests/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/threads/requests');
