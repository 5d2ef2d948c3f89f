/** The tests in `test/stores/` and `test/contract/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/stores', 'test/contract');
