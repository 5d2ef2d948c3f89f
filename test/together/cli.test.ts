/** The tests in `test/cli/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/cli');
