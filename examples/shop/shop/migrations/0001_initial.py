from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel(
            "Order",
            [
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("picture", models.FileField(upload_to="uploads")),
                ("shipped", models.BooleanField(default=False)),
            ],
        )
    ]
