from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("orders", "0001_initial"),)
    operations = (
        migrations.CreateModel(
            name="Points",
            fields=[
                ("task_id", models.CharField(max_length=100, primary_key=True, serialize=False)),
                ("amount", models.IntegerField()),
                ("order", models.ForeignKey(on_delete=models.CASCADE, to="orders.order")),
            ],
        ),
        migrations.AddField(model_name="order", name="receipts_written", field=models.IntegerField(default=0)),
    )
