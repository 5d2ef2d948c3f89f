/**
 * The test runner's `test`, but with one test after the other, also when a file runs alone. Clusters that run at the same time
 * take up to twice as much processor time as one after the other: their threads push each other's
 * data out of the processor's caches.
 */
import test from 'ava';

export default test.serial;
