// card ─▶ Stripe.js ─▶ id of a payment method ─▶ our server ─▶ Quorate ─▶ Stripe
//
// The page keeps its purchase until the result is known. So it continues after a reload, a lost answer or a visit to the
// bank's page, and the card is charged once.

const PURCHASE = "purchase";
const POLL_MS = 1000;
const REASONS = { "payment-declined": "The card was declined.", "insufficient-stock": "We do not have that many in stock." };

const form = document.querySelector("form");
const payButton = form.querySelector("button");

/** The server has answered that it will not do this. */
class Refused extends Error {}

async function request(path, body) {
  const post = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  const response = await fetch(`/checkout/${path}`, body === undefined ? {} : post);
  if (response.ok) return response.json();
  if (response.status >= 500) throw new Error(`The shop answered ${response.status}.`);
  const { detail } = await response.json();
  throw new Refused(typeof detail === "string" ? detail : "Please check your input.");
}

function say(text, style = "") {
  Object.assign(document.getElementById("result"), { textContent: text, className: style });
}

const dollars = (cents) => new Intl.NumberFormat(undefined, { style: "currency", currency: "USD" }).format(cents / 100);
const keep = (purchase) => sessionStorage.setItem(PURCHASE, JSON.stringify(purchase));
const kept = () => JSON.parse(sessionStorage.getItem(PURCHASE));

function loadScript(src) {
  return new Promise((resolve, reject) => {
    const onerror = () => reject(new Error(`${src} could not be loaded.`));
    document.head.append(Object.assign(document.createElement("script"), { src, onload: resolve, onerror }));
  });
}

async function beginPurchase(stripe, card) {
  const { sku, quantity, email } = form.elements;
  const { paymentMethod, error } = await stripe.createPaymentMethod({ type: "card", card, billing_details: { email: email.value } });
  if (error) throw new Refused(error.message);
  keep({ body: { attempt: crypto.randomUUID(), sku: sku.value, quantity: Number(quantity.value), email: email.value, payment_method: paymentMethod.id } });
}

/** Returns the order once it is paid or has failed. Only the server decides that, not the answer of Stripe.js. */
async function finishPurchase(stripe) {
  const purchase = kept();
  let order = await (purchase.orderId ? request(`orders/${purchase.orderId}`) : request("orders", purchase.body));
  keep(Object.assign(purchase, { orderId: order.id }));
  while (order.state === "open") {
    if (order.next_action && !purchase.wasAsked) {
      const { url, client_secret: clientSecret } = order.next_action;
      // The bank's page leads back to the order's `return_url`, which is this page.
      if (url) location.assign(url);
      else await stripe.confirmCardPayment(clientSecret);
      keep(Object.assign(purchase, { wasAsked: true }));
    }
    say("Waiting for your bank …");
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    order = await request(`orders/${order.id}`);
  }
  return order;
}

async function pay(stripe, card) {
  payButton.disabled = true;
  form.querySelector("fieldset").disabled = true;
  say("Paying …");
  try {
    if (kept() === null) await beginPurchase(stripe, card);
    const order = await finishPurchase(stripe);
    if (order.state === "failed") throw new Refused(REASONS[order.reason] ?? "The order could not be completed.");
    sessionStorage.removeItem(PURCHASE);
    form.hidden = true;
    say(`Thank you. You paid ${dollars(order.total)} for order ${order.number}.`, "paid");
  } catch (error) {
    if (error instanceof Refused) sessionStorage.removeItem(PURCHASE);
    say(kept() === null ? error.message : `${error.message} Press the button again: you are not charged twice.`, "failed");
  }
  payButton.disabled = false;
  form.querySelector("fieldset").disabled = kept() !== null;
}

async function start() {
  const { publishable_key: key, stripe_js_url: url, products } = await request("settings");
  if (!key) throw new Error("Set STRIPE_PUBLISHABLE_KEY, as the README describes.");
  await loadScript(url);
  const stripe = window.Stripe(key);
  const card = stripe.elements().create("card");
  const { sku, quantity } = form.elements;
  sku.append(...products.map((product) => new Option(`${product.name}, ${dollars(product.price)}`, product.sku)));
  for (const name of ["sku", "quantity", "email"]) form.elements[name].value = kept()?.body[name] ?? form.elements[name].value;
  const showTotal = () => {
    payButton.textContent = `Pay ${dollars(products[sku.selectedIndex].price * quantity.value)}`;
  };
  showTotal();
  form.addEventListener("input", showTotal);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    pay(stripe, card);
  });
  form.hidden = false;
  card.mount("#card");
  if (kept() !== null) await pay(stripe, card);
}

start().catch((error) => say(error.message, "failed"));
