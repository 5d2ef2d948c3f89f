/** The tests in `test/sim/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/sim');
