/** The tests in `test/unit/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/unit');
