/** The five transactions that both stores implement, and the business rules that they share. */
import type { Contents, Rows } from './tables.ts';

export interface NewOrder extends Pick<Rows['orders'], 'districtId' | 'customerId'> {
  readonly lines: readonly Pick<Rows['lines'], 'warehouseId' | 'itemId' | 'quantity'>[];
}

/** A customer's ID or last name. */
export type CustomerQuery = number | string;
export type Payment = Omit<Rows['payments'], 'customerId'>;

export interface Transactions {
  /** Returns the order's total, or rolls back with an {@link UnknownItemError}. */
  newOrder(order: NewOrder): Promise<number>;
  /** Returns the customer's new balance. */
  pay(payment: Payment, query: CustomerQuery): Promise<number>;
  /** Returns the lines of the customer's latest order. */
  orderStatus(districtId: number, query: CustomerQuery): Promise<Rows['lines'][]>;
  /** Delivers the oldest order of each district, and returns the IDs of those orders. */
  deliver(warehouseId: number, carrierId: number, deliveredAt: number): Promise<number[]>;
  /** Counts the items of the district's recent orders whose stock is below the threshold. */
  stockLevel(districtId: number, threshold: number): Promise<number>;
}

export interface Store extends Transactions {
  load(contents: Contents): Promise<void>;
  readAll(): Promise<Contents>;
  close(): Promise<unknown>;
}

/** @param onAttempt Is called whenever a transaction starts or is retried. */
export type OpenStore = (directory: string, onAttempt: () => void) => Promise<Store>;

export class UnknownItemError extends Error {}

export const RECENT_ORDER_COUNT = 20;
export const LINE_NOTES_LENGTH = 24;

/** An item is restocked when fewer than ten units would remain. */
export function afterSale(stock: Rows['stock'], units: number): Rows['stock'] {
  const left = stock.quantity - units;
  return { ...stock, quantity: left < 10 ? left + 91 : left, sold: stock.sold + units };
}

export function afterPayment(
  customer: Rows['customers'],
  { paymentId, amount }: Payment,
): Rows['customers'] {
  const { credit, balance, paid } = customer;
  const notes =
    credit === 'bad' ? `${paymentId} ${amount} ${customer.notes}`.slice(0, 500) : customer.notes;
  return { ...customer, balance: balance - amount, paid: paid + amount, notes };
}

export function totalOf(subtotal: number, discount: number, tax: number): number {
  return Math.round(subtotal * (1 - discount / 10_000) * (1 + tax / 10_000));
}

export function sumAmounts(rows: readonly { readonly amount: number }[]): number {
  return rows.reduce((sum, { amount }) => sum + amount, 0);
}

/** Chooses the middle one of the customers with a last name, who are sorted by their first names. */
export function chooseCustomer(matches: readonly Rows['customers'][]): Rows['customers'] {
  return matches[(matches.length - 1) >> 1]!;
}
