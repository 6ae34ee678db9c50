// Typical use of the generated types by a shop client.
import type { components, paths } from "./schema";

type Order = components["schemas"]["Order"];
type Page = paths["/v1/orders"]["get"]["responses"][200]["content"]["application/json"];

// Fields with defaults may be left out.
export const order: components["schemas"]["PlaceOrder"] = {
  customer_id: "ada",
  currency: "EUR",
  payment_method: "pm_card_ok",
  items: [{ sku: "mug", quantity: 1, unit_price: 1250 }],
};
export const first = (page: Page): Order | undefined => page.data[0];
export const isPaid = ({ payment_status }: Order) => payment_status === "captured";
// @ts-expect-error Statuses are enums, so a misspelt one is noticed.
export const isLost = ({ payment_status }: Order) => payment_status === "capturd";
