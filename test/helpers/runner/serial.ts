/**
 * AVA's `test`, but always serial, even when a file runs alone. Concurrent clusters use up to twice
 * as much CPU time as sequential ones, because their threads evict each other's data from the CPU
 * caches.
 */
import test from 'ava';

export default test.serial;
