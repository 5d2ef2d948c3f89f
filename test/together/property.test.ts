/** The tests in `test/property/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/property');
