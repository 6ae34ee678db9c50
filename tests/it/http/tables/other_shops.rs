//! Exports of other shops. The headers are those that the programs write, and the rows are made up.

use super::{Shop, preview, rows, send};

/// A file, with the SKUs that it creates and with the reasons in `skipped`, `warnings` and `refused`.
type Case<'a> = (&'a str, [&'a str; 4]);

async fn check(cases: &[Case<'_>]) {
    let shop = Shop::start(1).await;
    for (file, expected) in cases {
        let done = preview(&shop, file).await.is(200).body;
        let reasons =
            [&done["skipped"]["rows"], &done["warnings"]["rows"], &done["refused"]].map(|list| rows(list, "reason"));
        let [skipped, warnings, refused] = reasons;
        assert_eq!([rows(&done["created"]["rows"], "on_hand"), skipped, warnings, refused], *expected, "{file}");
        assert_eq!(done["warnings"]["count"], done["warnings"]["rows"].as_array().expect("rows").len());
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_row_of_an_export_refuses_its_whole_sku_and_no_other() {
    let long = "x".repeat(65);
    let products = format!(
        "Handle,Variant SKU,Variant Inventory Tracker,Variant Inventory Qty\n\
         a,mug,shopify,5\nb,'007,shopify,3\nc,007,shopify,3\nd,{long},shopify,1\ne,1.2E+12,shopify,1\nf,mug,,9\n"
    );
    let refused = format!("007=duplicate-sku 1.2E+12=invalid-row {long}=invalid-row");
    let locations = "Handle,SKU,Location,On hand\na,mug,A,1\na,mug,B,2\na,mug,C,?\nb,cup,A,?\nb,cup,B,2\nc,pot,A,4\n";
    check(&[
        (&products, ["mug=5", "mug=not-tracked", "", &refused]),
        (locations, ["pot=4", "", "", "cup=invalid-row mug=invalid-row"]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_sku_keeps_its_stock_and_a_damaged_export_changes_nothing() {
    let shop = Shop::start(1).await;
    shop.stock("cup", 9).await;
    let file = "Handle,Variant SKU,Variant Inventory Qty\na,cup,1\nb,cup,2\nc,mug,3\n";
    for damage in ["d,\"pot,1\n", "d,pot,big,1\n"] {
        send(&shop, "", "text/csv", format!("{file}{damage}")).await.is(422);
    }
    shop.get("/v1/inventory/mug").await_answer().await.is(404);
    let done = send(&shop, "", "text/csv", file).await.is(200).body;
    let detail = "cup=line 3, column `Variant SKU`: `cup` is in the table twice: also on line 2";
    assert_eq!(rows(&done["refused"], "detail"), detail);
    assert_eq!(rows(&shop.get("/v1/inventory").await_answer().await.body["data"], "on_hand"), "cup=9 mug=3");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn odoo_is_read_by_its_internal_reference() {
    let products = "Name,Internal Reference,Barcode,Product Type,Quantity On Hand,Forecasted Quantity,Unit of Measure\n\
                    Mug,mug,4000000000013,Storable Product,8.0,6.0,Units\n\
                    Cup,,4000000000020,Storable Product,1.0,1.0,Units\n\
                    Pot,pot,,Storable Product,'-2.0,0.0,Units\nTea,tea,,Storable Product,3.0,3.0,kg\n\
                    Wrapping,wrap,,Service,0.0,0.0,Units\n";
    let lots = "Product,Location,Lot/Serial Number,Inventoried Quantity,Available Quantity\n\
                [mug] Mug (Blue),WH/Stock,L1,3.0,1.0\n[mug] Mug (Blue),WH/Stock,L2,5.0,5.0\n\
                [mug] Mug (Blue),Virtual Locations/Scrap,L2,2.0,2.0\nCup,WH/Stock,,1.0,1.0\n";
    let mug = ["mug=8", "", "", ""];
    check(&[
        (products, ["mug=8 pot=0", "=no-sku wrap=not-tracked", "pot=negative", "tea=unclear-quantity"]),
        (&lots.replace("3.0,1.0", "3.0,3.0"), ["mug=8", "mug=not-tracked =no-sku", "mug=locations", ""]),
        (lots, ["", "mug=not-tracked =no-sku", "mug=locations", "mug=unclear-quantity"]),
        (
            "id,default_code,barcode,is_storable,qty_available\n1,mug,41,True,8.0\n2,bag,42,,0.0\n",
            ["mug=8", "bag=not-tracked", "", ""],
        ),
        ("Barcode,Interne Referenz,Bestandsmenge\n41,mug,8.0\n", mug),
        ("Referencia interna,Cantidad a la mano,Cantidad pronosticada\nmug,8.0,6.0\n", mug),
        ("Quantità in possesso,Quantità prevista,Riferimento interno\n8.0,6.0,mug\n", mug),
        ("Intern referens,Barcode,Quantity\nmug,41,8\n", ["", "", "", "41=unclear-sku"]),
        ("Product,Quantity\n[new] Mug,8\nCup,1\n", ["[new] Mug=8 Cup=1", "", "", ""]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stores_of_square_and_loyverse_are_added_up() {
    let square = "Token,Item Name,SKU,GTIN,Stockable,Current Quantity Pier 3,New Quantity Pier 3,\
                  Stock Alert Count Pier 3,Current Quantity Price St,New Quantity Price St\n\
                  A,Mug,mug,41,Y,3,,2,9,5\nB,Gift,gift,,,,,,,\nC,Glass of wine,glass,,N,20,,,,\n\
                  D,Cup,cup,,Y,4,No,,-1,\n";
    let loyverse = "Handle,SKU,Sold by weight,Barcode,Quantity of included item,Track stock,\
                    In stock [A],Low stock [A],In stock [B]\n\
                    m,mug-s,N,41,,Y,3.000,2.000,5.000\nm,mug-l,,,,,120.000,,\ns,set,N,,2.000,N,0.000,,\n\
                    ,,,,1.000,,,,\nt,tea,Y,,,Y,1.250,,\nr,rice,Y,,,Y,2.000,,\n";
    check(&[
        (square, ["mug=8 cup=0", "gift=not-tracked glass=not-tracked", "=locations cup=negative", ""]),
        (
            loyverse,
            ["mug-s=8 mug-l=120", "set=not-tracked =no-sku", "=locations", "rice=unclear-quantity tea=invalid-row"],
        ),
        (
            "Handle,REF,Seguir el Inventario,En inventario [A],Stock óptimo [A]\nm,mug,Y,8.000,9.000\n",
            ["mug=8", "", "", ""],
        ),
        ("Token,SKU,Current Quantity A,Counted\nA,mug,9,8\n", ["mug=8", "", "", ""]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn magento_is_read_without_products_that_have_no_stock() {
    let products = "sku,store_view_code,product_type,qty,out_of_stock_qty,is_in_stock,manage_stock,\
                    use_config_manage_stock\n\
                    mug,,simple,8.0000,0.0000,1,0,1\nmug,de,simple,,,,,\nmugs,,configurable,0.0000,0.0000,1,1,1\n\
                    song,,downloadable,99.0000,0.0000,1,0,0\ncup,,simple,-1.0000,0.0000,0,1,1\n";
    let sources = "source_code,sku,status,quantity\nnorth,mug,1,3.0000\nsouth,mug,1,5.0000\nnorth,cup,0,2.0000\n";
    check(&[
        (products, ["mug=8 cup=0", "mug=not-tracked mugs=not-tracked song=not-tracked", "cup=negative", ""]),
        (sources, ["mug=8 cup=0", "", "mug=locations cup=out-of-stock", ""]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn untracked_product_or_list_of_skus_affects_only_its_row() {
    let squarespace = "Product ID [Non Editable],Title,SKU,Stock\n1,Mug,mug,8\n2,Card,card,Unlimited\n3,Pot,pot,some\n";
    let wix =
        "handleId,fieldType,sku,inventory\n1,Product,tee,InStock\n1,Variant,tee-s,4\n1,Variant,tee-l,OutOfStock\n";
    let medusa = "Product Handle;Variant SKU;Variant Inventory Quantity;Variant Manage Inventory\n\
                  m;mug;8;true\ns;song;0;false\n";
    let etsy = "TITLE,CURRENCY_CODE,QUANTITY,MATERIALS,SKU\nMug,EUR,8,clay,mug\nTee,EUR,9,wool,\"S,M,L\"\n";
    check(&[
        (squarespace, ["mug=8", "card=not-tracked", "", "pot=invalid-row"]),
        (wix, ["tee-s=4 tee-l=0", "tee=not-tracked", "", ""]),
        (medusa, ["mug=8", "song=not-tracked", "", ""]),
        (etsy, ["mug=8", "", "", "S,M,L=unclear-sku"]),
        ("SKU;Stock\nmug;8\nS, M;9\ncard;∞\n", ["mug=8", "card=not-tracked", "", "S, M=unclear-sku"]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn translated_woocommerce_is_read_like_the_english_one() {
    let files = [
        "ID,Typ,Artikelnummer,Vorrätig?,Lager,Geringe Lagermenge",
        "ID,Typ,Artikelnummer,Vorrätig?,Bestand,Menge für geringen Bestand",
        "ID,Type,UGS,En stock ?,Stock,Montant de stock faible",
        "ID,Tipo,SKU,¿Existencias?,Inventario,Cantidad de bajo inventario",
        "ID,Tipo,COD,In stock?,Magazzino,Quantità in magazzino bassa",
        "ID,Тип,Артикул,В наличии?,Запасы,Малое количество на складе",
    ]
    .map(|header| format!("{header}\n1,simple,mug,1,8,2\n2,variation,tee,1,parent,\n3,simple,cup,0,'-1,\n"));
    let expected = ["mug=8 cup=0", "tee=not-tracked", "cup=negative", ""];
    check(&files.each_ref().map(|file| (file.as_str(), expected))).await;

    // In any other table, `Lager` can be the number of a warehouse.
    let shop = Shop::start(1).await;
    preview(&shop, "Artikelnummer;Lager;Stk\nmug;1;8\n").await.is(422);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn units_that_are_sold_or_set_aside_are_never_offered_silently() {
    let shopify = "Handle,SKU,Location,Unavailable (not editable),Committed (not editable),Available (not editable),\
                   On hand (current),On hand (new)\n\
                   m,mug,A,1,4,3,8,\nm,mug,B,0,0,2,2,\nc,cup,A,0,2,3,5,9\np,pot,A,0,3,-2,1,\nj,jug,A,0,some,1,1,\n";
    let warnings = "mug=committed mug=locations cup=committed pot=committed pot=negative";
    check(&[
        (shopify, ["mug=5 cup=7 pot=0", "", warnings, "jug=invalid-row"]),
        ("Handle,SKU,Unavailable,Committed,Available,On hand\nm,mug,0,,3,8\n", ["mug=3", "", "mug=committed", ""]),
        ("Handle,SKU,Location,Available,On hand\nm,mug,A,3,8\n", ["", "", "", "mug=unclear-quantity"]),
        ("Handle,SKU,Location,Committed,Available\nm,mug,A,5,3\n", ["mug=3", "", "", ""]),
        ("SKU,Stock,Reserved\nmug,8,5\ncup,2,0\n", ["cup=2", "", "", "mug=unclear-quantity"]),
        ("sku,on_hand,committed\nmug,8,5\n", ["mug=8", "", "", ""]),
        ("Handle,Variant SKU,Variant Inventory Qty\nm,mug,\n", ["", "mug=not-tracked", "=no-quantities", ""]),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn product_export_without_quantities_names_the_inventory_export() {
    let shop = Shop::start(1).await;
    for header in ["Handle,Variant SKU,Variant Price", "URL handle,SKU,Price"] {
        let refused = preview(&shop, &format!("{header}\nm,mug,4.50\n")).await.is(422);
        assert!(refused.text.contains("inventory export"), "{}", refused.text);
    }
    for header in ["Product Handle,Variant SKU,Variant Price", "Name,Variant SKU,Price"] {
        let refused = preview(&shop, &format!("{header}\nm,mug,4.50\n")).await.is(422).text;
        assert!(refused.contains("no known column of units") && !refused.contains("Shopify"), "{refused}");
    }
    shop.stop().await;
}
