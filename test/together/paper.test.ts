/** The tests in `test/paper/` and `test/scenario/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/paper', 'test/scenario');
