/**
 * The nine tables of a wholesaler, which are derived from TPC-C. Money is in cents, and rates are in
 * hundredths of a percent. Districts are numbered across all warehouses, and every ID starts at 0.
 */
export interface Size {
  readonly warehouses: number;
  readonly items: number;
  /** The number of customers in each district, each of whom starts with one order and one payment. */
  readonly customers: number;
}

export interface Rows {
  items: { itemId: number; name: string; price: number; notes: string };
  warehouses: { warehouseId: number; address: string; tax: number; received: number };
  stock: { warehouseId: number; itemId: number; quantity: number; sold: number; notes: string };
  districts: {
    districtId: number;
    address: string;
    tax: number;
    received: number;
    nextOrderId: number;
  };
  customers: {
    districtId: number;
    customerId: number;
    firstName: string;
    lastName: string;
    credit: 'good' | 'bad';
    discount: number;
    balance: number;
    paid: number;
    deliveries: number;
    notes: string;
  };
  payments: {
    paymentId: number;
    districtId: number;
    homeDistrictId: number;
    customerId: number;
    amount: number;
  };
  orders: {
    districtId: number;
    orderId: number;
    customerId: number;
    carrierId: number | null;
    lineCount: number;
  };
  undelivered: { districtId: number; orderId: number };
  lines: {
    districtId: number;
    orderId: number;
    lineId: number;
    warehouseId: number;
    itemId: number;
    quantity: number;
    amount: number;
    deliveredAt: number | null;
    notes: string;
  };
}

export type Table = keyof Rows;
export type Contents = { [Name in Table]: Rows[Name][] };

export const primaryKeys: { readonly [Name in Table]: readonly (keyof Rows[Name])[] } = {
  items: ['itemId'],
  warehouses: ['warehouseId'],
  stock: ['warehouseId', 'itemId'],
  districts: ['districtId'],
  customers: ['districtId', 'customerId'],
  payments: ['paymentId'],
  orders: ['districtId', 'orderId'],
  undelivered: ['districtId', 'orderId'],
  lines: ['districtId', 'orderId', 'lineId'],
};

export const tables = Object.keys(primaryKeys) as Table[];

export const DISTRICTS_PER_WAREHOUSE = 10;

export function warehouseOf(districtId: number): number {
  return Math.floor(districtId / DISTRICTS_PER_WAREHOUSE);
}

export function districtsOf(warehouseId: number): number[] {
  const first = warehouseId * DISTRICTS_PER_WAREHOUSE;
  return Array.from({ length: DISTRICTS_PER_WAREHOUSE }, (_, index) => first + index);
}

export function emptyContents(): Contents {
  return {
    items: [],
    warehouses: [],
    stock: [],
    districts: [],
    customers: [],
    payments: [],
    orders: [],
    undelivered: [],
    lines: [],
  };
}
