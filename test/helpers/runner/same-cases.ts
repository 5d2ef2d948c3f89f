/**
 * Importing this file makes fast-check use the seed from `seed.ts`. A failing property prints its
 * seed.
 */
import fc from 'fast-check';
import { seed } from './seed.ts';

fc.configureGlobal({ ...fc.readConfigureGlobal(), seed });
